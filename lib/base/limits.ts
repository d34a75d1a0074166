/**
 * Shiplog's shared limits. A limit belongs here if clients can observe it, or if several modules use it. Any
 * other limit is a constant in its own module. For a configurable limit, the value here is the default.
 */
import { assert } from './errors.ts';

export const KIB = 1024;
export const MIB = 1024 * KIB;
export const GIB = 1024 * MIB;

export const LIMITS = {
  keyBytesMax: 1 * KIB,
  valueBytesMax: 16 * MIB,
  /** The size limit of a batch's operations, as the log encodes them. */
  batchBytesMax: 24 * MIB,
  /**
   * The most operations in a batch. The limit keeps SQLite's transactions short, since a batch is applied in
   * a single transaction.
   */
  batchOperationsMax: 16_384,
  /** The size limit of the response to a batch, which has a position and a number for each operation. */
  batchAnswerBytesMax: 2 * MIB,
  /** The size limit of the writes that share one sync. A larger write or batch is synced alone. */
  groupBytesMax: 4 * MIB,
  /** The most operations in a frame that holds the single writes of several clients. */
  sharedFrameOperationsMax: 4096,
  /**
   * The size limit of a batch request's body. The largest key and value must fit. The factor 6 allows for
   * JSON escaping, which can turn one byte into six characters (\u0000).
   */
  batchBodyBytesMax: 6 * (16 * MIB + 1 * KIB) + KIB,
  /** The most keys that one request may read. */
  readKeysMax: 4096,
  /**
   * The limit on the total size of the values in one multi-key read, or in one page of a listing. The first
   * value is returned whatever its size.
   */
  readBytesMax: 16 * MIB,
  /**
   * Replaces `readBytesMax` for a read that omits the values. The node still loads each row, and serves no
   * other request meanwhile. Beyond either limit, the error is `answer-too-large`.
   */
  readOmittedBytesMax: 256 * MIB,
  /** The size limit of the JSON request body that lists the keys of a multi-key read. */
  readBodyBytesMax: 25 * MIB,
  /** The default number of keys in one page of a listing. A client may ask for up to `listedKeysMax`. */
  listedKeys: 1_000,
  listedKeysMax: 10_000,
  /** The default number of folders that `GET /usage` lists. A client may ask for up to `usageFoldersMax`. */
  usageFolders: 100,
  usageFoldersMax: 1_000,
  /** The number of largest keys that `GET /usage` lists. */
  usageKeys: 10,
  /** The most calls of `GET /usage` that a node runs at once. */
  usageScansMax: 4,
  /**
   * The most operations in one batch of an import. While one batch is being synced to disk, the import fills
   * the next. If batches were smaller, the next one would be full too soon, and the import would sit idle.
   */
  importBatchOperations: 4096,
  /** The size limit of one batch of an import. */
  importBatchBytes: 1 * MIB,
  /**
   * The size limit of one line of an import. The largest key and value must fit. The factor 6 allows for JSON
   * escaping, which can turn one byte into six characters (\u0000).
   */
  importLineBytesMax: 6 * (16 * MIB + 1 * KIB) + 64,
  /** The most prefixes and keys that one watcher may subscribe to. */
  watchedRangesMax: 100,
  /**
   * The interval between heartbeats to a watching client. A heartbeat carries the node's log position.
   * Clients expect one at least every 5 s. The interval is a little shorter, in case a busy node sends late.
   */
  watchHeartbeatMs: 4_500,
  /** Replaces `watchHeartbeatMs` on a node with an arbiter, so that clients soon notice a frozen primary. */
  watchHeartbeatWithArbiterMs: 1_000,
  /**
   * The total memory for large events that wait to be sent to watching clients. It is enough for the largest
   * possible event: a 16 MiB value, which JSON escaping can make six times as long.
   */
  watchPiecesBytesMax: 128 * MIB,
  /** The most imports whose progress a node remembers, so that clients can ask how far an import got. */
  importAccountsMax: 256,
  /** The most concurrent exports. Each keeps a copy of the table on disk. */
  exportsMax: 4,
  /** The most undos that a node runs at once, dry runs included. */
  undosMax: 2,
  /** The most histories of keys that a node searches at once. */
  historiesMax: 4,
  /** The memory for the keys and values of one undo or history. Beyond it, the log is read again. */
  pastBytesMax: 64 * MIB,
  /** The default number of writes in the history of a key. A client may ask for up to `historyWritesMax`. */
  historyWrites: 100,
  historyWritesMax: 10_000,
  /**
   * The most table digests that a node computes at once. A digest is a checksum of the whole table, and each
   * one takes a thread.
   */
  digestsMax: 4,
  /** The size limit of a log frame's payload. A node refuses a larger one, whether from a file or a peer. */
  framePayloadBytesMax: 25 * MIB,
  frameOperationsMax: 1 << 20,
  /** The size limit of a control message between nodes: a control frame, or a request or response body. */
  controlPayloadBytesMax: 1 * MIB,
  /**
   * The size limit of the result that a node stores for a request with an idempotency key. A retry of the
   * request is answered from that stored result, which holds at most one number per operation.
   */
  answerOutcomeBytesMax: 256 * KIB,
  /** A node remembers an idempotency key for this long. */
  idempotencyMs: 24 * 3_600_000,
  /** The most idempotency keys that a node remembers. */
  idempotencyKeysMax: 1_000_000,
  /** The most bytes of writes that may wait to be appended to the log. Further writes get a 503. */
  queueBytesMax: 64 * MIB,
  /** The most operations that may wait to be appended to the log. Further writes get a 503. */
  queueOperationsMax: 100_000,
  /**
   * The total memory for request bodies. A request that would exceed it is refused with 503. If the request
   * has a Content-Length, it is refused before its body is read.
   */
  requestBodiesBytesMax: 256 * MIB,
  /** The share of `requestBodiesBytesMax` that read-only requests may use. The rest stays free for writes. */
  readRequestBodiesBytesMax: 64 * MIB,
  /** The total memory for pipelined HTTP requests that wait for an earlier request on their connection. */
  readAheadBytesMax: 32 * MIB,
  requestHeadBytesMax: 16 * KIB,
  /**
   * The most headers in a request. HAProxy has the same limit. Limiting only their total size would not be
   * enough, because even a very short header takes 100 bytes of heap.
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
   * The most bytes of operations that may wait in memory to be applied to SQLite. Reads see an operation even
   * while it waits. A node with a small table uses a lower limit (see storage/table/apply-plan).
   */
  unappliedBytesMax: 160 * MIB,
  /** How long committed operations may accumulate in memory before they are applied to SQLite. */
  applyDelayMs: 1_000,
  /**
   * How many bytes the log may grow after an SQLite checkpoint. Further appends wait for the next checkpoint.
   */
  uncheckpointedBytesMax: 256 * MIB,
  /**
   * Replaces `uncheckpointedBytesMax` while the node copies its SQLite table. This limit is higher because a
   * copy blocks all checkpoints, and can take minutes.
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
   * If free disk space falls below this value, the node stops keeping old log segments for lagging replicas.
   * The remaining space lets the log and the SQLite files grow until the next cleanup.
   */
  diskFreeBytesMin: GIB,
  /**
   * If free disk space falls below this value, the node deletes even the old log segments that followers are
   * reading. The value is lower than `diskFreeBytesMin`, because losing such a segment is costly: a new
   * replica would have to start again from a snapshot.
   */
  diskFreeBytesForReaders: 256 * MIB,
  /**
   * If free disk space falls below this value, the node is short of space. It then keeps only the log that SQLite,
   * a follower or the archive needs, and ends segments and runs checkpoints early, so that the log's space returns soon.
   */
  diskFreeBytesShort: 48 * MIB,
  /** The interval between retries of a write that found the disk full. */
  diskFullRetryMs: 1_000,
  /** Both ends of a replication stream send something at least this often. */
  heartbeatIntervalMs: 1_000,
  /** A node drops a connection on which the peer has sent nothing for this long. */
  peerSilentMs: 10_000,
  /** A replica may vote for a promotion if it has had no heartbeat from the primary for this long. */
  primarySilentMs: 3_000,
  /** With an arbiter, a replica takes over after the primary has been silent for this long. */
  failoverAfterMs: 2_000,
  failoverPriority: 1,
  /** A restarted primary waits this long for another holder, whose machine may be booting too. */
  restartGraceMs: 30_000,
  forwardTimeoutMs: 5_000,
  /** By default, a write waits this long for replicas to acknowledge it. */
  ackTimeoutMs: 5_000,
  /** The default timeout for a request that waits for the node to reach a given log position. */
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
  /** A data call that takes at least this long is logged. */
  slowCallMs: 250,
  /** If a client reads nothing of a response for this long, the node closes the connection. */
  answerIdleMs: 30_000,
  /**
   * A primary that is told to stop waits this long for a replica that is catching up. The wait ends before
   * Docker's default stop timeout of 10 s.
   */
  successorWaitMs: 8_000,
  /** The same wait under systemd, which extends its stop timeout when the node asks for that. */
  successorWaitUnderSystemdMs: 120_000,
  /** A stopping primary waits at least this long for its successor to take over. */
  resignationMs: 4_000,
  /** The same wait under systemd. A machine that shuts down is busy, because it stops all its services at once. */
  resignationUnderSystemdMs: 15_000,
  /** A process that has not stopped after this long exits. It fits the stop timeouts in `config/`. */
  cleanStopMs: 12_000,
  /** Requests in flight get this much of `cleanStopMs`. */
  stopGraceMs: 5_000,
  /** The last upload to the archive may go on until this much of `cleanStopMs` has passed. */
  lastUploadMs: 9_000,
  /** The default size of the row cache inside an application. */
  smallCacheBytes: 64 * MIB,
  /** The row cache addresses its 4-byte words with 32 bits. */
  cacheBytesMax: 16 * 1024 * MIB,
  membersMax: 1_000,
  /** The most addresses of former members that a node remembers. */
  formerUrlsMax: 16,
} as const;

assert(
  LIMITS.framePayloadBytesMax >= LIMITS.valueBytesMax + LIMITS.keyBytesMax + 64,
  'the largest operation fits a frame',
);
assert(
  LIMITS.batchBytesMax + LIMITS.answerOutcomeBytesMax <= LIMITS.framePayloadBytesMax,
  'a batch and its idempotency record fit a frame',
);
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
