import type { Environment } from '../env/environment.ts';
import type { TlsCredentials } from '../env/network/tls-credentials.ts';
import type { Logger } from '../env/observe/logger.ts';
import type { AccessToken } from '../protocol/access-token.ts';
import type { Config } from './config/schema.ts';

/** A node and its listener, as one thing that runs. */
export interface ServedNode {
  /** Where clients on this machine reach it. */
  readonly url: string;
  readonly role: string;
  /** Takes over the options that are live. */
  applyConfig(config: Config): void;
  /** From here on these are valid, and no others. */
  applyTokens(tokens: readonly AccessToken[]): void;
  /** For new connections of clients. */
  applyTls(credentials: TlsCredentials): void;
  /** Clean stop: finishes what is in flight, syncs, closes. Resolves when all of it is done. */
  stop(): Promise<void>;
  /** Resolves when the node can't go on by itself. */
  readonly failed: Promise<Error>;
  /** Resolves once it has shown that it can do its part: a node that hangs does not. */
  proveAlive(): Promise<void>;
}

export interface ServeInput {
  readonly config: Config;
  /** Undefined where none is asked for. */
  readonly tokens: readonly AccessToken[] | undefined;
  readonly tls: TlsCredentials;
  readonly name: string;
  readonly version: string;
  readonly environment: Environment;
  readonly logger: Logger;
}
