/** The context that main.ts passes to every command. A command reaches the process only through it. */
import type { Readable, Writable } from 'node:stream';
import type { Environment } from '../env/environment.ts';
import type { TlsCredentials } from '../env/network/tls-credentials.ts';
import type { NodeSignals } from '../daemon/process/node-signals.ts';
import type { StopSignals } from '../daemon/process/stop-signals.ts';
import type { ExitReason } from './exit-codes.ts';
import type { Terminal } from './terminal/terminal.ts';

export interface GivenCredentials {
  readonly hasToken: boolean;
  readonly hasCa: boolean;
}

export interface CommandContext {
  readonly terminal: Terminal;
  readonly environment: Environment;
  /**
   * Returns the access token to send to nodes, or undefined if the user gave none.
   * @throws ShiplogError `bad-config` if the token file is invalid.
   */
  readonly accessToken: () => string | undefined;
  /**
   * Returns the trusted CAs and the client certificate for connections to nodes.
   * @throws ShiplogError `bad-config` if one of their files is invalid.
   */
  readonly tls: () => TlsCredentials;
  /**
   * Sets the TLS credentials for new connections of `environment.transport`. They override any credentials
   * from the command line.
   */
  readonly useTls: (credentials: TlsCredentials) => void;
  /** Says whether the user has named a token file and a CA file. It reads neither file. */
  readonly givenCredentials: () => GivenCredentials;
  readonly stdin: Readable;
  readonly stderr: Writable;
  /** The environment variables of the process. */
  readonly variables: Readonly<Record<string, string | undefined>>;
  /**
   * Records that the command uses the default URL, because the user named no node. If the connection then
   * fails, the error message also explains how to start a node or give its URL.
   */
  readonly onDefaultUrl: () => void;
  readonly version: string;
  readonly pid: number;
  /** Sets the exit code with which the process ends when it has no work left. */
  readonly exitWith: (reason: ExitReason | number) => void;
  /** Ends the process at once. Use this only for work that can't be cancelled. */
  readonly exitNow: (reason: ExitReason | number) => never;
  /** Installs handlers for SIGINT, SIGTERM and `others`, after which these signals no longer end the process. */
  readonly takeSignals: (others?: readonly NodeJS.Signals[]) => StopSignals;
  /**
   * Installs the signal handlers that a running node needs (see node-signals.ts).
   * @param onReload Called on SIGHUP, which tells the node to reload its configuration.
   */
  readonly takeNodeSignals: (onReload: () => void) => NodeSignals;
}
