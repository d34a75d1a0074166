/**
 * The limits that clients can observe or that several modules share, with the defaults of those that are
 * configurable. A limit that only one module needs is a constant in that module.
 */
import { assert } from './errors.ts';

export const KIB = 1024;
export const MIB = 1024 * KIB;
export const GIB = 1024 * MIB;

export const LIMITS = {
  keyBytesMax: 1 * KIB,
  valueBytesMax: 16 * MIB,
  /** The size limit of a batch. Only a batch of a single operation may be larger. */
  batchBytesMax: 4 * MIB,
  /** The most operations in a batch, so that applying one frame is a short store transaction. */
  batchOperationsMax: 4096,
  /**
   * The limit of a batch request's body. It fits the largest key and value with every byte escaped as \u0000.
   */
  batchBodyBytesMax: 6 * (16 * MIB + 1 * KIB) + KIB,
  /** The most keys, and bytes of values, that one request may read. A single value may be larger. */
  readKeysMax: 1024,
  readBytesMax: 16 * MIB,
  /** The limit of a multi-key read's body, counted with its JSON escapes. */
  readBodyBytesMax: 8 * MIB,
  /** The default and the maximum number of keys in one page of a listing. */
  listedKeys: 1_000,
  listedKeysMax: 10_000,
  /**
   * An import commits batches of this size, and fills the next one while the previous one syncs. Smaller
   * batches fill faster than they sync, so the import would wait for the disk.
   */
  importBatchOperations: 4096,
  importBatchBytes: 1 * MIB,
  /** The limit of an import line. It fits the largest key and value with every byte escaped as \u0000. */
  importLineBytesMax: 6 * (16 * MIB + 1 * KIB) + 64,
  /** The most prefixes and keys that one watcher may subscribe to. */
  watchedRangesMax: 100,
  /** A watcher receives a position at least every 5 s, even from a busy node. */
  watchHeartbeatMs: 4_500,
  /**
   * The total memory for large events that watchers have not read yet. It fits the largest value with every
   * byte escaped.
   */
  watchPiecesBytesMax: 128 * MIB,
  /** A node remembers the progress of this many imports. */
  importAccountsMax: 256,
  /** The most concurrent exports. Each keeps a copy of the table on disk. */
  exportsMax: 4,
  /** The most concurrent digests of the whole table. Each runs in its own thread. */
  digestsMax: 4,
  /** Largest frame that any node accepts from a file or a peer. */
  framePayloadBytesMax: 17 * MIB,
  frameOperationsMax: 1 << 20,
  /** The size limit of a document between nodes: a control frame, a request or a response. */
  controlPayloadBytesMax: 1 * MIB,
  /** The size limit of an idempotency record's outcome, which holds at most one number per operation. */
  answerOutcomeBytesMax: 256 * KIB,
  /** A node keeps idempotency records for this long, and at most this many of them. */
  idempotencyMs: 24 * 3_600_000,
  idempotencyKeysMax: 1_000_000,
  /** Writes that wait for the log. Above either bound, a write is refused with 503. */
  queueBytesMax: 64 * MIB,
  queueOperationsMax: 100_000,
  /**
   * The total memory for request bodies. Above it, a request is refused with 503; if it announces its length,
   * before its body is read.
   */
  requestBodiesBytesMax: 256 * MIB,
  /** The share of that memory for read-only requests, so that they can't crowd out writes. */
  readRequestBodiesBytesMax: 64 * MIB,
  /** The total memory for pipelined requests that wait behind earlier ones. */
  readAheadBytesMax: 32 * MIB,
  requestHeadBytesMax: 16 * KIB,
  /** The most headers in a request, the same as in HAProxy. Each takes 100 bytes of heap, however short. */
  requestHeadersMax: 101,
  /** Connections beyond this number are closed as soon as they are accepted. */
  connectionsMax: 10_000,
  /** The most requests in progress, including those that wait for replicas or a position. More get a 503. */
  waitingRequestsMax: 10_000,
  /** The most bytes of visible operations that SQLite lacks. Small tables allow less: see `apply-plan`. */
  unappliedBytesMax: 160 * MIB,
  /** How long visible operations may accumulate before they are applied to SQLite. */
  applyDelayMs: 1_000,
  /** Log beyond the last checkpoint; above it, appends wait for the checkpointer. */
  uncheckpointedBytesMax: 256 * MIB,
  /** The higher limit that applies while a table copy blocks checkpoints, which can take minutes. */
  uncheckpointedBytesDuringCopyMax: 1024 * MIB,
  segmentBytes: 64 * MIB,
  segmentBytesMin: 64 * KIB,
  /** Frames kept in memory for followers at the tail, all followers together. */
  tailBytesMax: 8 * MIB,
  /** The size of one read or write on a replication stream. Each follower buffers at most one. */
  streamChunkBytes: 64 * KIB,
  /** The pause between two scrubs of the whole log and table. */
  scrubIntervalMs: 6 * 3_600_000,
  retentionBytesMin: 256 * MIB,
  retentionMsMin: 10 * 60_000,
  retentionBytesMax: 4 * GIB,
  retentionMsMax: 24 * 3_600_000,
  /**
   * Log is retained for lagging replicas only while this much disk space is free. The log, the table and
   * SQLite's WAL can grow by that much before retention runs again.
   */
  diskFreeBytesMin: GIB,
  /**
   * The lower threshold for log that is being read. Deleting it would send a new replica back to a snapshot.
   */
  diskFreeBytesForReaders: 256 * MIB,
  /** The interval between retries of a write that found the disk full. */
  diskFullRetryMs: 1_000,
  /** Both ends of a replication stream send something at least this often. */
  heartbeatIntervalMs: 1_000,
  /** A node drops a connection on which the peer has sent nothing for this long. */
  peerSilentMs: 10_000,
  /** After this time without a heartbeat from the primary, a replica may vote for a promotion. */
  primarySilentMs: 3_000,
  forwardTimeoutMs: 5_000,
  /** The default timeouts for replicas to acknowledge a write, and for a position to become visible. */
  ackTimeoutMs: 5_000,
  positionWaitMs: 5_000,
  /** The longest timeout that a request may ask for. */
  requestWaitMsMax: 60_000,
  headersTimeoutMs: 5_000,
  /**
   * This exceeds the idle timeouts of load balancers, so they never reuse a connection that the node closed.
   */
  keepAliveTimeoutMs: 75_000,
  /** A request body must make progress at least this often. */
  bodyIdleMs: 10_000,
  /** If a client reads nothing of a response for this long, the node closes the connection. */
  answerIdleMs: 30_000,
  cleanStopMs: 10_000,
  /** The default size of the row cache. */
  cacheBytes: 64 * MIB,
  membersMax: 1_000,
  /** The most addresses of former members that a node remembers. */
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
