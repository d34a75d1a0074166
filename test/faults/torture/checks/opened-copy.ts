/**
 * A copy of a data directory, opened in this process: a node without its listener takes a fifth of the time
 * of one with a process.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import { KIB, MIB } from '../../../../lib/base/limits.ts';
import { createRealEnvironment } from '../../../../lib/env/real-environment.ts';
import { readBody } from '../../../../lib/env/network/transport.ts';
import { EXIT_CODES } from '../../../../lib/cli/exit-codes.ts';
import { verifyDataDirectory } from '../../../../lib/cli/inspect/verify-directory.ts';
import { Node } from '../../../../lib/node/node.ts';
import { sqliteStores } from '../../../../lib/storage/store-provider.ts';
import { SILENT_LOGGER } from '../../../../lib/env/observe/logger.ts';
import { createTestContext } from '../../../cli/test-context.ts';
import { noMetrics } from '../../../support/no-metrics.ts';

const POLL_INTERVAL_MS = 5;
/** A replica whose copy is bad has to fetch a snapshot. */
const CATCH_UP_MS = 30_000;
const DIGEST_BYTES_MAX = 10_000;

/** The table at its visible end, as `GET /peer/digest` tells it. */
export interface TableAt {
  readonly lsn: number;
  readonly digest: string;
}

/**
 * Starts a node on `directory` and asks for its table.
 * @param options.atLsn waits until a replica has got there.
 * @param options.followUrl as for `serve`.
 * @throws ShiplogError where it refuses to start.
 * @throws Error where it starts, but can't tell its table: `.cause` says why.
 */
export async function openCopy(
  directory: string,
  options: { readonly atLsn?: number; readonly followUrl?: string | undefined } = {},
): Promise<TableAt> {
  const environment = createRealEnvironment();
  const node = await Node.start({
    environment,
    logger: SILENT_LOGGER,
    metrics: noMetrics(),
    stores: sqliteStores(),
    version: '0.0.0-torture',
    name: 'copy',
    dataDirectory: directory,
    advertiseUrl: 'http://127.0.0.1:9',
    follow: options.followUrl,
    peers: [],
    isNewCluster: false,
    replicaWrites: 'reject',
    segmentBytes: 64 * KIB,
    checkpointOperations: 500,
    cacheBytes: 0,
    checkpointIntervalMs: 10_000,
    scrubIntervalMs: 0,
    retention: { bytesMin: 4096 * MIB, msMin: 0, bytesMax: 4096 * MIB, msMax: 3_600_000 },
    live: {
      readyLagMs: 5_000,
      forwardTimeoutMs: 5_000,
      queueBytesMax: MIB,
      ackDefault: 'local',
      ackMinimum: 'local',
    },
  });
  try {
    await node.takeUpRole();
    return await tableOf(node, options.atLsn ?? 0);
  } catch (error) {
    throw new Error('the node has started, and can not tell its table', { cause: error });
  } finally {
    node.beginStop();
    await node.stop();
    await environment.transport.close();
  }
}

async function tableOf(node: Node, atLsn: number): Promise<TableAt> {
  const deadlineMs = performance.now() + CATCH_UP_MS;
  const isThere = (): boolean =>
    node.reads.visiblePosition().lsn >= atLsn && node.report.status().state !== 'bootstrapping';
  while (!isThere() && performance.now() < deadlineMs) await sleep(POLL_INTERVAL_MS);
  const { lsn } = node.reads.visiblePosition();
  const response = await node.peers.servePeer({
    method: 'GET',
    target: `/peer/digest?at=${lsn}`,
    headers: {},
  });
  return { lsn, digest: (await readBody(response.body, DIGEST_BYTES_MAX)).toString('utf8').trim() };
}

/** What `shiplog verify DIRECTORY` says. */
export interface Verification {
  /** Undefined where it finds nothing wrong. */
  readonly complaint: string | undefined;
  /** False where rows are older than the log, and so could not be held against it. */
  readonly hasCheckedAll: boolean;
}

export async function verifyCopy(directory: string): Promise<Verification> {
  const context = createTestContext();
  const refusal = await verifyDataDirectory(context, directory, false).then(
    () => undefined,
    (error: Error) => error.message,
  );
  const hasCheckedAll = context.exitCode !== EXIT_CODES.notChecked.code;
  return {
    complaint:
      refusal ?? (context.exitCode === undefined || !hasCheckedAll ? undefined : context.said.stderr),
    hasCheckedAll,
  };
}
