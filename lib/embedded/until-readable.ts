import { ShiplogError } from '../base/errors.ts';
import { sleep } from '../env/time/clock.ts';
import type { EmbeddedNode } from './embedded-node.ts';

const POLL_MS = 20;
/**
 * `untilReadable` gives up after this many downloaded snapshots have proved unusable. Without this limit it
 * would wait forever, because the node keeps retrying and each new download looks like progress.
 */
const UNUSABLE_SNAPSHOTS_MAX = 3;

/**
 * Waits until a replica can serve reads. A new replica first downloads a snapshot. The download has no
 * overall time limit, but it must keep making progress.
 * @throws ShiplogError `not-ready` after `timeoutMs` without progress, or if the snapshots can't be used.
 */
export async function untilReadable({ node, environment }: EmbeddedNode, timeoutMs: number): Promise<void> {
  const { clock } = environment;
  let progressAtMs = clock.monotonicMs();
  let previous = { doneBytes: 0, isUnusable: false };
  let unusableCount = 0;
  while (!node.report.health().ok) {
    const { state, tasks, upstream } = node.report.status();
    const { doneBytes = 0, totalBytes } = tasks.at(-1) ?? {};
    const isDownloaded = doneBytes === totalBytes;
    const isUnusable = isDownloaded && upstream?.lastError != null;
    // The node reports no progress while it verifies a downloaded snapshot, or opens and migrates it. So that
    // time is not limited.
    const isVerifying = isDownloaded && !isUnusable;
    const isOpening = state === 'bootstrapping' && tasks.length === 0;
    if (doneBytes !== previous.doneBytes || isVerifying || isOpening) progressAtMs = clock.monotonicMs();
    if (isUnusable && !previous.isUnusable) unusableCount += 1;
    if (clock.monotonicMs() - progressAtMs > timeoutMs || unusableCount === UNUSABLE_SNAPSHOTS_MAX) {
      throw new ShiplogError('not-ready', node.report.health().reason);
    }
    previous = { doneBytes, isUnusable };
    await sleep(clock, POLL_MS);
  }
}
