/** The context that main.ts passes to every command. A command reaches the process only through it. */
import type { Readable, Writable } from 'node:stream';
import type { Environment } from '../env/environment.ts';
import type { TlsCredentials } from '../env/network/tls-credentials.ts';
import type { NodeSignals } from '../server/process/node-signals.ts';
import type { StopSignals } from '../server/process/stop-signals.ts';
import type { ExitReason } from './exit-codes.ts';
import type { Terminal } from './terminal/terminal.ts';

export interface CommandContext {
  readonly terminal: Terminal;
  readonly environment: Environment;
  /**
   * The access token for nodes; undefined where the user names none.
   * @throws ShiplogError `bad-config` where its file is wrong.
   */
  readonly accessToken: () => string | undefined;
  /**
   * By which CAs nodes are believed, and what is shown to them.
   * @throws ShiplogError `bad-config` where its files are wrong.
   */
  readonly tls: () => TlsCredentials;
  /**
   * Replaces what the command line says about certificates, for new connections of the environment's
   * transport.
   */
  readonly useTls: (credentials: TlsCredentials) => void;
  readonly stdin: Readable;
  readonly stderr: Writable;
  /** Environment variables of the process. */
  readonly variables: Readonly<Record<string, string | undefined>>;
  /** Told when a command turns to the default URL because nobody has named a node. */
  readonly onDefaultUrl: () => void;
  readonly version: string;
  readonly pid: number;
  /** Says how the process is to end once nothing is left to do. */
  readonly exitWith: (reason: ExitReason | number) => void;
  /** Ends the process now, whatever is under way. For what can't be stopped in any other way. */
  readonly exitNow: (reason: ExitReason | number) => never;
  /** From the first call on, SIGINT and SIGTERM no longer end the process by themselves. */
  readonly takeSignals: () => StopSignals;
  /**
   * The same for a node, which other signals mean something to as well. `onReload`: read the configuration
   * again.
   */
  readonly takeNodeSignals: (onReload: () => void) => NodeSignals;
}
