/**
 * Lets a replica upload log that the archive lacks, and that the primary does not have. That happens if a node
 * takes over soon after it has joined with a snapshot.
 *
 * Only gaps before an archived snapshot are filled. No failover discards that log without the snapshot.
 */
import type { ArchiveOptions } from '../archive-options.ts';
import { compressAtOnce } from '../format/compression.ts';
import { CONTENT_BYTES_TARGET } from '../format/envelope.ts';
import { loadCatalog } from '../load-catalog.ts';
import type { ArchiveSource } from './archive-source.ts';
import { continuesSpan } from './find-resume-point.ts';
import { LogReader } from './log-reader.ts';

/** @throws the errors of the store and of the node's log. */
export async function fillGaps(
  source: ArchiveSource,
  { store, compress = compressAtOnce }: ArchiveOptions,
  signal: AbortSignal,
): Promise<void> {
  const { wal, clusterId, environment, logger } = source;
  const { clock } = environment;
  const catalog = await loadCatalog(store, clusterId, { signal, clock, history: wal.history });
  if (catalog.rivalEpochs.length > 0) return;
  const reader = new LogReader(source);
  for (const [index, span] of catalog.spans.entries()) {
    const throughLsn = catalog.spans[index + 1]?.fromLsn ?? Infinity;
    if (span.throughLsn < wal.start.lsn || throughLsn > wal.end.lsn) continue;
    if (!(await continuesSpan(span, { source, store, catalog, signal }))) continue;
    for (let afterLsn = span.throughLsn; afterLsn < throughLsn;) {
      const encoder = await reader.read({ afterLsn, throughLsn, sizeBytes: CONTENT_BYTES_TARGET }, signal);
      if (encoder === undefined) return;
      const { name, body, lastLsn } = encoder.finish(await compress(encoder.content));
      await store.put(name, body, signal);
      afterLsn = lastLsn;
    }
    logger.info('closed a gap in the archive', { url: store.url, afterLsn: span.throughLsn, throughLsn });
  }
}
