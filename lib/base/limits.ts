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
  /**
   * The most operations in a batch. SQLite applies a batch in one transaction, and this limit keeps it short.
   */
  batchOperationsMax: 4096,
  /**
   * The limit of a batch request's body. It fits the largest key and value with every byte escaped as \u0000.
   */
  batchBodyBytesMax: 6 * (16 * MIB + 1 * KIB) + KIB,
  /**
   * The most keys that one request may read, and (below) the most bytes of values. A request for a single
   * value may exceed the byte limit.
   */
  readKeysMax: 1024,
  readBytesMax: 16 * MIB,
  /** The limit of a multi-key read's body, counted with its JSON escapes. */
  readBodyBytesMax: 8 * MIB,
  /** The default and the maximum number of keys in one page of a listing. */
  listedKeys: 1_000,
  listedKeysMax: 10_000,
  /**
   * The size of an import's batches, in operations and (below) in bytes. An import fills the next batch while
   * the previous one syncs. A smaller batch would be full before that sync ends, and the import would wait
   * for the disk.
   */
  importBatchOperations: 4096,
  importBatchBytes: 1 * MIB,
  /** The limit of an import line. It fits the largest key and value with every byte escaped as \u0000. */
  importLineBytesMax: 6 * (16 * MIB + 1 * KIB) + 64,
  /** The most prefixes and keys that one watcher may subscribe to. */
  watchedRangesMax: 100,
  /**
   * A node sends its log position to a watching client at least this often, as a heartbeat. The aim is one
   * heartbeat every 5 s. The value is a little lower, because a busy node may send late.
   */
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
  /**
   * The most digests (checksums) of the whole table that are computed at once. Each runs in its own thread.
   */
  digestsMax: 4,
  /** Largest frame that any node accepts from a file or a peer. */
  framePayloadBytesMax: 17 * MIB,
  frameOperationsMax: 1 << 20,
  /** The size limit of a control message between nodes: a control frame, or a request or response body. */
  controlPayloadBytesMax: 1 * MIB,
  /**
   * A node stores the outcome of a request that has an idempotency key, so that it can answer a retry. This
   * limits the size of that outcome, which holds at most one number per operation.
   */
  answerOutcomeBytesMax: 256 * KIB,
  /** A node remembers an idempotency key for this long. The next limit caps the number of remembered keys. */
  idempotencyMs: 24 * 3_600_000,
  idempotencyKeysMax: 1_000_000,
  /**
   * Limits the queue of writes that wait to be appended to the log, in bytes and (below) in operations. Above
   * either limit, a write is refused with 503.
   */
  queueBytesMax: 64 * MIB,
  queueOperationsMax: 100_000,
  /**
   * The total memory for request bodies. A request that would exceed it is refused with 503. If the request
   * has a Content-Length, it is refused before its body is read.
   */
  requestBodiesBytesMax: 256 * MIB,
  /**
   * The most memory that the bodies of read-only requests may take, out of `requestBodiesBytesMax`. The limit
   * keeps reads from crowding out writes.
   */
  readRequestBodiesBytesMax: 64 * MIB,
  /** The total memory for pipelined requests that wait behind earlier ones. */
  readAheadBytesMax: 32 * MIB,
  requestHeadBytesMax: 16 * KIB,
  /**
   * The most headers in a request, the same as in HAProxy. The count needs a limit of its own, because even a
   * very short header takes 100 bytes of heap.
   */
  requestHeadersMax: 101,
  /** Connections beyond this number are closed as soon as they are accepted. */
  connectionsMax: 10_000,
  /**
   * The most requests in progress; further requests get a 503. The count includes requests that wait for
   * replicas, or for the node to reach a log position.
   */
  waitingRequestsMax: 10_000,
  /**
   * The most bytes of operations that reads already see but that are not yet applied to SQLite. For small
   * tables, storage/table/apply-plan sets a lower limit.
   */
  unappliedBytesMax: 160 * MIB,
  /** How long committed operations may accumulate in memory before they are applied to SQLite. */
  applyDelayMs: 1_000,
  /**
   * The most bytes of log after the last SQLite checkpoint. Above this limit, appends wait for a checkpoint.
   */
  uncheckpointedBytesMax: 256 * MIB,
  /**
   * Replaces `uncheckpointedBytesMax` while the table is being copied. The limit is higher because a copy
   * blocks checkpoints, and can take minutes.
   */
  uncheckpointedBytesDuringCopyMax: 1024 * MIB,
  segmentBytes: 64 * MIB,
  segmentBytesMin: 64 * KIB,
  /** The size of the in-memory cache of the newest log frames. All followers that are caught up share it. */
  tailBytesMax: 8 * MIB,
  /** The size of one read or write on a replication stream. Each follower buffers at most one. */
  streamChunkBytes: 64 * KIB,
  /** The pause between two scrubs: background checks of the whole log and table for damage. */
  scrubIntervalMs: 6 * 3_600_000,
  retentionBytesMin: 256 * MIB,
  retentionMsMin: 10 * 60_000,
  retentionBytesMax: 4 * GIB,
  retentionMsMax: 24 * 3_600_000,
  /**
   * Old log segments are kept for lagging replicas only while this much disk space is free. The margin is
   * needed because the log, the table and SQLite's WAL can grow by this much before the next cleanup.
   */
  diskFreeBytesMin: GIB,
  /**
   * Log segments that a follower is reading are kept while this much disk space is free. The margin is lower
   * than `diskFreeBytesMin`, because deleting them would force a new replica to start again from a snapshot.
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
  /**
   * Two default timeouts: how long a write waits for replicas to acknowledge it, and (below) how long a
   * request waits for the node to reach a given log position.
   */
  ackTimeoutMs: 5_000,
  positionWaitMs: 5_000,
  /** The longest timeout that a request may ask for. */
  requestWaitMsMax: 60_000,
  headersTimeoutMs: 5_000,
  /**
   * The node closes an idle keep-alive connection after this time. It is longer than the idle timeouts of
   * load balancers, so that a load balancer never reuses a connection that the node has closed.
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
