/**
 * `shiplog/node` runs a replica inside a Node.js program. The replica is a normal member with its own port.
 */
import { hostname } from 'node:os';
import { basename } from 'node:path';
import { ShiplogError } from '../base/errors.ts';
import { fetchOver } from '../client/admin/fetch-over.ts';
import { Nodes } from '../client/nodes.ts';
import { type Logger, SILENT_LOGGER } from '../env/observe/logger.ts';
import type { Config } from '../config/schema.ts';
import { embeddedConfig } from './embedded-config.ts';
import { Replica } from './replica.ts';
import { checkRuntime } from './runtime-check.ts';
import { untilReadable } from './until-readable.ts';

export type { Replica };

/**
 * Accepts all options of `shiplog serve`, named as in its configuration file. By default, `port` is any free
 * port.
 */
export interface ReplicaOptions extends Partial<Config> {
  readonly follow: string;
  readonly dataDir: string;
  /** The access token for this program's calls. The node itself uses the tokens in `tokenFile`. */
  readonly token?: string;
  /**
   * The timeout of each call, `15s` by default. `openReplica` also fails if the replica's initial download of
   * the data makes no progress for this long.
   */
  readonly timeout?: string;
  /** Receives the node's log messages. `console` is a valid logger. */
  readonly logger?: Logger;
}

/**
 * Starts a replica, and resolves when it can serve reads.
 * @throws ShiplogError with the start-up errors of `shiplog serve`, or `not-ready`.
 */
export async function openReplica({
  token,
  timeout,
  logger = SILENT_LOGGER,
  ...flags
}: ReplicaOptions): Promise<Replica> {
  if (!flags.follow || !flags.dataDir) {
    throw new ShiplogError('bad-config', 'a replica needs follow and dataDir');
  }
  const config = embeddedConfig({ flags: { port: 0, ...flags } });
  const name =
    config.name ?? `${hostname()}-${basename(config.dataDir)}`.replaceAll(/[^\w.-]/g, '-').slice(0, 64);
  checkRuntime("use connect from 'shiplog' instead of openReplica");
  const { startEmbeddedNode } = await import('./embedded-node.ts');
  const own = await startEmbeddedNode(config, name, logger);
  try {
    const nodes = new Nodes([config.advertise ?? own.url, flags.follow], {
      token,
      timeout,
      fetch: fetchOver(own.environment.transport),
    });
    await untilReadable(own, nodes.timeoutMsOf({}));
    return new Replica(nodes, own);
  } catch (error) {
    await own.close();
    throw error;
  }
}
