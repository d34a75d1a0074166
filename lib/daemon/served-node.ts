import type { Environment } from '../env/environment.ts';
import type { TlsCredentials } from '../env/network/tls-credentials.ts';
import type { Logger } from '../env/observe/logger.ts';
import type { Variables } from '../env/variables.ts';
import type { AccessToken } from '../protocol/access-token.ts';
import type { Config } from '../config/schema.ts';

/** A running node together with its HTTP listener. */
export interface ServedNode {
  /** The URL at which clients on this machine reach the node. */
  readonly url: string;
  /** The current role, which a failover changes. */
  readonly role: string;
  /** Applies the options that can change without a restart. */
  applyConfig(config: Config): void;
  /** Replaces the set of valid access tokens. */
  applyTokens(tokens: readonly AccessToken[]): void;
  /** Replaces the certificates for new incoming connections. */
  applyTls(credentials: TlsCredentials): void;
  /** Waits for a replica that is catching up, if this node is a primary that needs it as its successor. */
  untilSuccessor(waitMsMax: number): Promise<void>;
  /**
   * Lets a replica become the primary, if this node is a primary with an arbiter. The node keeps running,
   * but no longer takes over. Never rejects.
   */
  resign(timeoutMs: number): Promise<void>;
  /**
   * Finishes the requests in flight, syncs the log and closes the node. Resolves when all of that is done.
   */
  stop(): Promise<void>;
  /** Resolves with the error if the node fails and can't continue. */
  readonly failed: Promise<Error>;
  /**
   * A liveness check for systemd's watchdog. Resolves once the node has shown that it still works, and stays
   * pending while the node hangs.
   */
  proveAlive(): Promise<void>;
}

export interface ServeInput {
  readonly config: Config;
  /** The valid access tokens, or undefined if the node requires none. */
  readonly tokens: readonly AccessToken[] | undefined;
  readonly tls: TlsCredentials;
  readonly name: string;
  readonly version: string;
  readonly environment: Environment;
  readonly logger: Logger;
  /** The environment variables of the process, which may hold the credentials for the arbiter. */
  readonly variables: Variables;
  /** If true, the node never becomes the primary by an automatic failover. */
  readonly neverTakesOver?: boolean;
  /** A node without data calls this once, when it begins to wait for its cluster. */
  readonly onWaitForCluster?: () => void;
  /** Is called while the node migrates a table of an older format. */
  readonly onMigration?: () => void;
}
