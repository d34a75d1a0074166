/**
 * `shiplog/node` runs a replica inside a Node.js program. The replica is a normal member with its own port.
 */
import { hostname } from 'node:os';
import { basename } from 'node:path';
import packageJson from '../../../package.json' with { type: 'json' };
import { ShiplogError } from '../../base/errors.ts';
import { startServedNode } from '../start-served-node.ts';
import { fetchOver } from '../../client/admin/fetch-over.ts';
import { composeConfig } from '../config/load.ts';
import type { Config } from '../config/schema.ts';
import { readTls } from '../config/tls-files.ts';
import { readTokens } from '../config/token-file.ts';
import { Nodes } from '../../client/nodes.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import { createRealEnvironment } from '../../env/real-environment.ts';
import { NO_TLS } from '../../env/network/tls-credentials.ts';
import type { NodeApi } from '../../node/node-api.ts';
import { type Logger, SILENT_LOGGER } from '../../env/observe/logger.ts';
import { Replica } from './replica.ts';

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

const POLL_MS = 20;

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
  const config = composeConfig({ environment: {}, flags: { port: 0, ...flags } }, undefined).values;
  let tls = NO_TLS;
  const environment = createRealEnvironment({ tls: () => tls });
  const { disk, clock, transport } = environment;
  tls = await readTls(disk, config);
  const tokens = config.tokenFile === undefined ? undefined : await readTokens(disk, config.tokenFile);
  const name =
    config.name ?? `${hostname()}-${basename(config.dataDir)}`.replaceAll(/[^\w.-]/g, '-').slice(0, 64);
  const served = await startServedNode({
    config,
    tokens,
    tls,
    name,
    version: packageJson.version,
    environment,
    logger,
  });
  let closing: Promise<void> | undefined;
  const stop = async (): Promise<void> => {
    try {
      await served.stop();
    } finally {
      await transport.close();
    }
  };
  const close = (): Promise<void> => (closing ??= stop());
  try {
    const { node } = served;
    const nodes = new Nodes([config.advertise ?? served.url, flags.follow], {
      token,
      timeout,
      fetch: fetchOver(transport),
    });
    await untilReadable(node, clock, nodes.timeoutMsOf({}));
    return new Replica(nodes, { node, url: served.url, failed: served.failed, close });
  } catch (error) {
    await close();
    throw error;
  }
}

/**
 * Waits until the node can serve reads. A new replica first downloads a snapshot, which may take any time as
 * long as it makes progress.
 * @throws ShiplogError `not-ready` after `timeoutMs` without progress.
 */
async function untilReadable(node: NodeApi, clock: Clock, timeoutMs: number): Promise<void> {
  for (let sinceMs = clock.monotonicMs(), bytes = 0; !node.report.health().ok; await sleep(clock, POLL_MS)) {
    const { doneBytes = 0, totalBytes } = node.report.status().tasks.at(-1) ?? {};
    if (doneBytes !== bytes || doneBytes === totalBytes) [bytes, sinceMs] = [doneBytes, clock.monotonicMs()];
    if (clock.monotonicMs() - sinceMs > timeoutMs) {
      throw new ShiplogError('not-ready', node.report.health().reason);
    }
  }
}
