/**
 * `shiplog/node`: a replica within a Node.js program. It is a member like any other, with a port of its own.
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
 * All options of `shiplog serve`, as its configuration file names them. `port` is any free one by default.
 */
export interface ReplicaOptions extends Partial<Config> {
  readonly follow: string;
  readonly dataDir: string;
  /** The access token for this program's calls. `tokenFile` is the node's own. */
  readonly token?: string;
  /**
   * The deadline of each call. It also ends the wait for the first snapshot, where that makes no progress.
   * Default: `15s`.
   */
  readonly timeout?: string;
  /** Gets the node's messages: `console` will do. */
  readonly logger?: Logger;
}

const POLL_MS = 20;

/**
 * Resolves when the replica has data to show.
 * @throws ShiplogError as `shiplog serve` would fail, or `not-ready`.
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
 * A snapshot may take as long as it needs.
 * @throws ShiplogError `not-ready` when none is under way for `timeoutMs`.
 */
async function untilReadable(node: NodeApi, clock: Clock, timeoutMs: number): Promise<void> {
  for (let sinceMs = clock.monotonicMs(), bytes = 0; !node.health().ok; await sleep(clock, POLL_MS)) {
    const { doneBytes = 0, totalBytes } = node.status().tasks.at(-1) ?? {};
    if (doneBytes !== bytes || doneBytes === totalBytes) [bytes, sinceMs] = [doneBytes, clock.monotonicMs()];
    if (clock.monotonicMs() - sinceMs > timeoutMs) throw new ShiplogError('not-ready', node.health().reason);
  }
}
