/** Every bound of the product in one place. `config` may narrow those that are settable. */
import { assert } from './errors.ts';

export const KIB = 1024;
export const MIB = 1024 * KIB;
export const GIB = 1024 * MIB;

export const LIMITS = {
  keyBytesMax: 1 * KIB,
  valueBytesMax: 16 * MIB,
  /** A batch closes here, unless its only operation is larger. */
  batchBytesMax: 4 * MIB,
  /** A batch also closes here, so that one frame is one short store transaction. */
  batchOperationsMax: 4096,
  /**
   * Body of a batch: one operation may have the largest key and value, with every byte escaped, as \\u0000
   * is.
   */
  batchBodyBytesMax: 6 * (16 * MIB + 1 * KIB) + KIB,
  /** Keys that one request may read, and the bytes of their values, unless it is one value. */
  readKeysMax: 1024,
  readBytesMax: 16 * MIB,
  /** Body of such a request. Escapes count as they are sent. */
  readBodyBytesMax: 8 * MIB,
  /** Keys in one page of a list: unless the request says how many, and at most. */
  listedKeys: 1_000,
  listedKeysMax: 10_000,
  /**
   * An import is committed in batches that close here; one is on its way while the next one is gathered.
   * Smaller batches are gathered faster than they are synced, so the import would wait for the disk.
   */
  importBatchOperations: 4096,
  importBatchBytes: 1 * MIB,
  /** The largest key and value with every byte escaped, as \\u0000 is. */
  importLineBytesMax: 6 * (16 * MIB + 1 * KIB) + 64,
  /** Prefixes and keys of one watcher. */
  watchedRangesMax: 100,
  /** A watcher hears a position at least every 5 s, also from a busy node. */
  watchHeartbeatMs: 4_500,
  /**
   * Large pieces of answers that watchers have not read yet, all together. It takes the largest value with
   * every byte escaped.
   */
  watchPiecesBytesMax: 128 * MIB,
  /** Imports of which a node remembers how far they came. */
  importAccountsMax: 256,
  /** Exports under way at once: each has a copy of the table on the disk. */
  exportsMax: 4,
  /** Digests of the whole table under way at once, each in a thread. */
  digestsMax: 4,
  /** Largest frame that any node accepts from a file or a peer. */
  framePayloadBytesMax: 17 * MIB,
  frameOperationsMax: 1 << 20,
  /** One document that a node sends to another: a control frame, a request or an answer. */
  controlPayloadBytesMax: 1 * MIB,
  /** What the log says of a repeatable request: a number for each operation of a batch, at most. */
  answerOutcomeBytesMax: 256 * KIB,
  /** How long a request can be repeated, and the answers that a node keeps for that. */
  idempotencyMs: 24 * 3_600_000,
  idempotencyKeysMax: 1_000_000,
  /** Writes that wait for the log. Above either bound, a write is refused with 503. */
  queueBytesMax: 64 * MIB,
  queueOperationsMax: 100_000,
  /**
   * Bodies of all requests together. Above it, a request is refused with 503: before its body is read, if its
   * length is announced.
   */
  requestBodiesBytesMax: 256 * MIB,
  /** Of requests that only read: they may not keep writes out. */
  readRequestBodiesBytesMax: 64 * MIB,
  /** Heads and bodies of requests that came before their turn. */
  readAheadBytesMax: 32 * MIB,
  requestHeadBytesMax: 16 * KIB,
  /** Each takes a hundred bytes of the heap, however short it is. HAProxy lets as many through. */
  requestHeadersMax: 101,
  /** More are closed as soon as they are open. */
  connectionsMax: 10_000,
  /**
   * Requests under way, also those that wait for replicas or a position. Above it, a request is refused with
   * 503.
   */
  waitingRequestsMax: 10_000,
  /** Visible operations that SQLite doesn't have yet; above it, appends wait for the applier. */
  unappliedBytesMax: 64 * MIB,
  /** How long visible operations may gather before SQLite gets them. */
  applyDelayMs: 1_000,
  /** Log beyond the last checkpoint; above it, appends wait for the checkpointer. */
  uncheckpointedBytesMax: 256 * MIB,
  /**
   * The same while a copy of the table is being made, which no checkpoint can pass and which takes minutes
   * where the table is large.
   */
  uncheckpointedBytesDuringCopyMax: 1024 * MIB,
  segmentBytes: 64 * MIB,
  segmentBytesMin: 64 * KIB,
  /** Frames kept in memory for followers at the tail, all followers together. */
  tailBytesMax: 8 * MIB,
  /** One read or write of a stream; a follower holds at most one. */
  streamChunkBytes: 64 * KIB,
  /** Between two readings of the whole log and table. */
  scrubIntervalMs: 6 * 3_600_000,
  retentionBytesMin: 256 * MIB,
  retentionMsMin: 10 * 60_000,
  retentionBytesMax: 4 * GIB,
  retentionMsMax: 24 * 3_600_000,
  /**
   * Log for who is behind leaves so much of the disk free: what log, table and SQLite's own WAL may take
   * until log is removed the next time.
   */
  diskFreeBytesMin: GIB,
  /** The same for log that is being read: a new replica would take one snapshot after the other. */
  diskFreeBytesForReaders: 256 * MIB,
  /** How often whoever found no room on the disk tries again. */
  diskFullRetryMs: 1_000,
  /** Both ends of a stream send something at least this often … */
  heartbeatIntervalMs: 1_000,
  /** … and drop a peer that has sent nothing for so long. */
  peerSilentMs: 10_000,
  /** Without a new heartbeat for so long, a replica may promise itself to a promotion. */
  primarySilentMs: 3_000,
  forwardTimeoutMs: 5_000,
  /** For replicas to confirm a write, and for a position to show, where a request says nothing else. */
  ackTimeoutMs: 5_000,
  positionWaitMs: 5_000,
  /** At most, whatever a request says. */
  requestWaitMsMax: 60_000,
  headersTimeoutMs: 5_000,
  /** Longer than load balancers keep theirs, so that they never reuse a connection we just closed. */
  keepAliveTimeoutMs: 75_000,
  /** A request body must make progress at least this often. */
  bodyIdleMs: 10_000,
  /** An answer of which its client takes nothing for so long is given up, with the connection. */
  answerIdleMs: 30_000,
  cleanStopMs: 10_000,
  /** Rows that were read lately. */
  cacheBytes: 64 * MIB,
  membersMax: 1_000,
  /** Addresses of nodes that were members once. */
  formerUrlsMax: 16,
} as const;

assert(
  LIMITS.framePayloadBytesMax >= LIMITS.valueBytesMax + LIMITS.keyBytesMax + 64,
  'the largest operation fits a frame',
);
assert(LIMITS.batchBytesMax <= LIMITS.framePayloadBytesMax, 'a batch fits a frame');
assert(LIMITS.batchOperationsMax <= LIMITS.frameOperationsMax, 'a batch fits a frame');
assert(
  LIMITS.importBatchOperations <= LIMITS.batchOperationsMax &&
    LIMITS.importBatchBytes <= LIMITS.batchBytesMax,
  'a part of an import is a batch',
);
assert(
  LIMITS.importLineBytesMax >= 6 * (LIMITS.valueBytesMax + LIMITS.keyBytesMax),
  'an import takes the largest value',
);
assert(
  LIMITS.batchBodyBytesMax >= 6 * (LIMITS.valueBytesMax + LIMITS.keyBytesMax) + 64,
  'a batch takes the largest value',
);
assert(
  LIMITS.readBodyBytesMax >= 6 * LIMITS.readKeysMax * LIMITS.keyBytesMax,
  'a request takes all the keys that it may read',
);
assert(LIMITS.queueBytesMax >= LIMITS.valueBytesMax, 'the queue takes the largest value');
assert(LIMITS.requestBodiesBytesMax >= LIMITS.valueBytesMax, 'the body budget takes the largest value');
assert(LIMITS.heartbeatIntervalMs * 3 <= LIMITS.peerSilentMs, 'two lost heartbeats are no silence');
assert(
  LIMITS.retentionBytesMin <= LIMITS.retentionBytesMax && LIMITS.retentionMsMin <= LIMITS.retentionMsMax,
  'retention window',
);
assert(LIMITS.uncheckpointedBytesMax <= LIMITS.retentionBytesMin, 'what recovery replays is always kept');
