/**
 * Serves `GET /snapshot`: the whole table at one position, as a SQLite file that ends with its checksum.
 *
 * Requests share files. A request that arrives during an export or shortly after it gets that export's file.
 *
 * A client that asks for the SHA-256 afterwards may get a draft (snapshot-draft.ts). If that is withdrawn, the
 * transfer is cut, and the client starts over.
 *
 * A client resumes a transfer by naming the file's ETag. It then continues the same file or starts over, and
 * never gets the rest of a different one.
 */
import { isShiplogError, messageOf, ShiplogError, isDiskFull } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { problemText } from '../../protocol/problem.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { type TransportRequest, type TransportResponse, bodyOf } from '../../env/network/transport.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { SnapshotFile, Store } from '../table/store.ts';
import { parseByteRange } from './byte-range.ts';
import { type Progress, ProgressMeter } from './progress-meter.ts';
import { SnapshotBody } from './snapshot-body.ts';
import type { DraftingStore, SnapshotDraft } from './snapshot-draft.ts';
import {
  UNDIGESTED,
  etagOf,
  interimEtagOf,
  isHeldBy,
  snapshotHeaders,
  unchangedHeaders,
} from './snapshot-headers.ts';

/** The usual limit. Two files allow a new export while a slow client is still downloading the old one. */
const FILES_KEPT = 2;
/** The limit if all files are being downloaded, and a backup client needs newer data than they hold. */
const FILES_MAX = 3;
/** A joining node may have one more, so that backup downloads can't block a join. */
const FILES_MAX_FOR_NODES = 4;
/** A new snapshot file is reused for this long, unless a request needs writes that the file may lack. */
const FRESH_MS = 5_000;
/** An unused file is kept this long, so that a client can resume an interrupted transfer. */
const IDLE_MS_MAX = 10 * 60_000;
/** When disk space is short, an unused file is still kept this long, so that a node can resume. */
const RESUMED_MS_MAX = 10_000;
/** A reader that has read nothing for this long counts as stalled, and its file may be removed. */
const STALLED_MS = 60_000;
/** A snapshot is created only if this much disk space will remain free for the write-ahead log. */
const FREE_BYTES_MARGIN = 64 * MIB;
const WAIT_S_MAX = 60;

export interface SnapshotServiceOptions {
  /** Returns the current store, or undefined while the node has no consistent state. */
  readonly store: () => Store | undefined;
  /** Returns the LSN just before the oldest operation that this node's log still has. */
  readonly logStartLsn: () => number;
  /** Resolves once the store has everything through `lsn`. */
  readonly untilApplied: (lsn: number) => Promise<void>;
  readonly disk: Disk;
  readonly clock: Clock;
  /** The directory for snapshot files. The service deletes everything in it at start. */
  readonly directory: string;
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, 'snapshotsServed'>;
}

export interface SnapshotTask extends Progress {
  readonly name: string;
}

interface ServedFile {
  readonly snapshot: SnapshotFile;
  readonly draft: SnapshotDraft | undefined;
  /** The file's ETag: a temporary id at first, and the SHA-256 once that is computed. */
  etag: string;
  readonly interimEtag: string;
  /** Resolves to this file once its SHA-256 is computed. */
  readonly digested: Promise<ServedFile>;
  /** A file must not be served once the node has replaced this store, because the history may differ. */
  readonly store: Store;
  /** When the file passed its checks. */
  madeAtMs: number;
  lastUsedMs: number;
  readonly readers: Set<SnapshotBody>;
  /** The number of requests that are opening the file. The file must not be evicted meanwhile. */
  opening: number;
}

interface RunningExport {
  /** Resolves once the file has passed its checks. */
  readonly file: Promise<ServedFile>;
  readonly meter: ProgressMeter;
  /** The draft on offer. It joins the other files only when it has passed, so nothing evicts it. */
  draft: ServedFile | undefined;
  /** Resolves when `draft` is set. */
  readonly drafted: PromiseWithResolvers<void>;
}

export class SnapshotService {
  readonly #options: SnapshotServiceOptions;
  /** The files that can be served, oldest first. */
  #files: ServedFile[] = [];
  #exporting: RunningExport | undefined;
  /** No draft follows a failed export. A client would otherwise get one after the other, and never the error. */
  #offersDraft = true;
  #fileCount = 0;
  #sweepTimer: Timer | undefined;
  #closed = false;
  /** Logs a repeated export failure only once. A node that needs a snapshot retries every second. */
  readonly #failureLog: LogOnce;

  constructor(options: SnapshotServiceOptions) {
    this.#options = options;
    this.#failureLog = new LogOnce(options.logger, 'no snapshot could be made');
  }

  /** Makes the directory, and removes what an earlier process left in it. */
  async start(): Promise<void> {
    const { disk, directory } = this.#options;
    await disk.makeDirectory(directory);
    for (const name of await disk.list(directory)) await disk.remove(`${directory}/${name}`);
  }

  /**
   * Handles GET and HEAD. By default it waits until the snapshot file exists and its SHA-256 is known. The
   * client can shorten the wait with the `Prefer` header:
   * - `undigested`: do not wait for the SHA-256.
   * - `wait=<seconds>`: respond with 202 after that time. The client then knows that the server is alive.
   * @param throughLsn the LSN that the file must contain. If undefined, any recent file will do.
   * @throws ShiplogError `not-ready`, `disk-full`, `overloaded`, `position-not-reached`,
   * `precondition-failed`, `stopping`, `store-failed`.
   */
  async serve(request: TransportRequest, throughLsn?: number): Promise<TransportResponse> {
    const takesDraft = prefersUndigested(request);
    const made = this.#requestedFile(request) ?? this.#fileWith(throughLsn, takesDraft);
    const file = await this.#waitFor(takesDraft ? made : made.then(({ digested }) => digested), request);
    if (file === undefined) return { status: 202, headers: { 'content-length': '0' }, body: bodyOf() };
    return await this.#respond(request, file);
  }

  /** The exports and transfers in progress, for `/status`. */
  get tasks(): readonly SnapshotTask[] {
    const making =
      this.#exporting === undefined ? [] : [{ name: 'make snapshot', ...this.#exporting.meter.progress }];
    const sending = this.#filesAndDraft.flatMap((file) =>
      [...file.readers].map((reader) => ({ name: 'send snapshot', ...reader.progress })),
    );
    return [...making, ...sending];
  }

  /** Aborts all transfers and removes the files. Waits first for a running export to finish or fail. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#sweepTimer?.cancel();
    await this.#exporting?.file.catch(() => {});
    for (const file of [...this.#files]) await this.#remove(file);
  }

  get #filesAndDraft(): readonly ServedFile[] {
    const draft = this.#exporting?.draft;
    return draft === undefined ? this.#files : [...this.#files, draft];
  }

  /** Returns the file that the request names in `If-Match` or `If-Range`, if that file still exists. */
  #requestedFile({ headers }: TransportRequest): Promise<ServedFile> | undefined {
    const files = this.#filesAndDraft.filter((each) => each.store === this.#options.store());
    const ifMatch = headers['if-match'];
    if (ifMatch !== undefined && ifMatch.trim() !== '*') {
      const file = files.find(
        ({ etag, interimEtag }) => ifMatch.includes(etag) || ifMatch.includes(interimEtag),
      );
      if (file === undefined) {
        throw new ShiplogError(
          'precondition-failed',
          'this snapshot is no longer here: fetch a new one from its beginning',
        );
      }
      return Promise.resolve(file);
    }
    const file =
      headers['range'] === undefined ? undefined : files.find(({ etag }) => headers['if-range'] === etag);
    return file === undefined ? undefined : Promise.resolve(file);
  }

  /** Returns a file that includes `throughLsn`, or any recent one. Exports a new file if necessary. */
  async #fileWith(throughLsn: number | undefined, takesDraft: boolean): Promise<ServedFile> {
    await this.#options.untilApplied(Math.max(throughLsn ?? 0, this.#options.logStartLsn()));
    for (;;) {
      if (this.#closed) throw new ShiplogError('stopping', 'this node is stopping');
      if (this.#exporting === undefined) {
        const store = this.#options.store();
        if (store === undefined) {
          throw new ShiplogError('not-ready', 'there is no consistent state yet to make a snapshot of');
        }
        const newest = this.#files.at(-1);
        if (newest?.store === store && this.#isRecentEnough(newest, throughLsn)) return newest;
        return await firstFileOf(this.#startExport(store, throughLsn), takesDraft);
      }
      const exporting = this.#exporting;
      const file = await firstFileOf(exporting, takesDraft);
      // Another request started this export, so the file may be too old for this one.
      if (throughLsn === undefined || file.snapshot.lsn >= throughLsn) return file;
      await exporting.file;
    }
  }

  #isRecentEnough({ snapshot, store, madeAtMs }: ServedFile, throughLsn: number | undefined): boolean {
    const { clock, logStartLsn } = this.#options;
    // A node could not catch up from a snapshot that is older than the start of the log.
    if (snapshot.lsn < logStartLsn()) return false;
    if (throughLsn !== undefined) return snapshot.lsn >= throughLsn;
    return clock.monotonicMs() - madeAtMs <= FRESH_MS || isCurrent(snapshot, store);
  }

  #startExport(store: Store, throughLsn: number | undefined): RunningExport {
    const meter = new ProgressMeter(this.#options.clock, store.sizeBytes());
    const file = this.#export(store, throughLsn).finally(() => {
      this.#exporting = undefined;
    });
    this.#exporting = { file, meter, draft: undefined, drafted: Promise.withResolvers() };
    // Log a failure here, because every waiting request may be gone by the time the export fails.
    file.then(
      () => this.#failureLog.end(),
      (error: unknown) => this.#failureLog.note(error),
    );
    return this.#exporting;
  }

  async #export(store: Store, throughLsn: number | undefined): Promise<ServedFile> {
    const { clock, directory, logger } = this.#options;
    const kept = await this.#evictFiles(store, throughLsn);
    if (kept !== undefined) return kept;
    const neededBytes = store.sizeBytes() + FREE_BYTES_MARGIN;
    const freeBytes = await this.reclaimSpace(neededBytes);
    if (freeBytes < neededBytes) {
      throw new ShiplogError(
        'disk-full',
        `a snapshot needs ${neededBytes} free bytes in ${directory}, there are ${freeBytes}`,
      );
    }
    this.#fileCount += 1;
    const path = `${directory}/snapshot-${this.#fileCount}.sqlite`;
    const startedMs = clock.monotonicMs();
    const onDraft = this.#offersDraft ? (draft: SnapshotDraft) => this.#offer(draft, store) : undefined;
    this.#offersDraft = false;
    const snapshot = await exportTo(store, path, onDraft);
    this.#offersDraft = true;
    const { draft } = this.#exporting!;
    const file = draft?.snapshot === snapshot ? draft : this.#servedFile(snapshot, store);
    this.#exporting!.draft = undefined;
    file.madeAtMs = file.lastUsedMs = clock.monotonicMs();
    logger.info('made a snapshot', {
      lsn: snapshot.lsn,
      bytes: snapshot.sizeBytes,
      ms: Math.round(file.madeAtMs - startedMs),
    });
    // Remove the file if its SHA-256 can not be computed, because no client could verify it.
    file.digested.catch((error: unknown) => {
      logger.warn('a snapshot could not be digested', { error: messageOf(error) });
      return this.#remove(file).catch(() => {});
    });
    this.#files.push(file);
    this.#sweepLater();
    return file;
  }

  #offer(draft: SnapshotDraft, store: Store): void {
    const exporting = this.#exporting!;
    const file = this.#servedFile(draft.file, store, draft);
    exporting.draft = file;
    exporting.drafted.resolve();
    // The export goes on with the path of a withdrawn draft, or removes it.
    file.digested.catch(() => {
      exporting.draft = undefined;
      return Promise.allSettled([...file.readers].map((reader) => reader.cut()));
    });
  }

  #servedFile(snapshot: SnapshotFile, store: Store, draft?: SnapshotDraft): ServedFile {
    const { clock } = this.#options;
    const name = `${Math.round(clock.wallMs())}-${this.#fileCount}`;
    // A draft and the file that replaces it have one number.
    const interimEtag = interimEtagOf(draft === undefined ? name : `${name}-0`);
    const file: ServedFile = {
      snapshot,
      draft,
      etag: interimEtag,
      interimEtag,
      digested: snapshot.sha256.then((sha256) => {
        file.etag = etagOf(sha256);
        return file;
      }),
      store,
      madeAtMs: clock.monotonicMs(),
      lastUsedMs: clock.monotonicMs(),
      readers: new Set(),
      opening: 0,
    };
    return file;
  }

  /**
   * Removes unused files until fewer than `FILES_KEPT` remain. If too many are in use, a request without
   * `throughLsn` reuses the newest, provided that the log still continues it.
   * @returns the file to reuse, or undefined if a new file may be created.
   * @throws ShiplogError `overloaded` if no file can be reused and no further file is allowed.
   */
  async #evictFiles(store: Store, throughLsn: number | undefined): Promise<ServedFile | undefined> {
    while (this.#files.length >= FILES_KEPT) {
      const removable = this.#files.find((file) => file.store !== store || !this.#isInUse(file));
      if (removable === undefined) break;
      await this.#remove(removable);
    }
    if (this.#files.length < FILES_KEPT) return undefined;
    const newest = this.#files.at(-1)!;
    if (throughLsn === undefined && newest.snapshot.lsn >= this.#options.logStartLsn()) return newest;
    if (this.#files.length < (throughLsn === undefined ? FILES_MAX_FOR_NODES : FILES_MAX)) return undefined;
    throw new ShiplogError(
      'overloaded',
      `${this.#files.length} snapshots are being read already, and none of them is new enough; ` +
        'try again later',
      { retryAfterS: 10 },
    );
  }

  /**
   * Removes idle snapshot files until `neededBytes` are free or no idle file is left.
   * @returns the number of free bytes afterwards.
   */
  async reclaimSpace(neededBytes: number): Promise<number> {
    const { disk, clock, directory } = this.#options;
    const cutBeforeMs = clock.monotonicMs() - RESUMED_MS_MAX;
    let freeBytes = await disk.freeBytes(directory);
    for (const file of this.#files.filter((each) => usedMs(each) < cutBeforeMs && !this.#isInUse(each))) {
      if (freeBytes >= neededBytes) break;
      await this.#remove(file);
      freeBytes = await disk.freeBytes(directory);
    }
    return freeBytes;
  }

  /**
   * A file without its SHA-256 counts as in use, because a client with all the bytes may be waiting for it.
   */
  #isInUse({ etag, interimEtag, opening, readers }: ServedFile): boolean {
    const stalledBeforeMs = this.#options.clock.monotonicMs() - STALLED_MS;
    return (
      etag === interimEtag ||
      opening > 0 ||
      [...readers].some((reader) => reader.lastPulledMs >= stalledBeforeMs)
    );
  }

  /**
   * Resolves to undefined if the request's `Prefer: wait` time runs out first. The export continues even if
   * the request times out or is aborted.
   */
  #waitFor(file: Promise<ServedFile>, request: TransportRequest): Promise<ServedFile | undefined> {
    const { signal } = request;
    const waitS = preferredWaitS(request);
    return new Promise((resolve, reject) => {
      const onAbort = (): void => reject(signal!.reason as Error);
      const timer =
        waitS === undefined
          ? undefined
          : this.#options.clock.setTimer(waitS * 1000, () => resolve(undefined));
      signal?.addEventListener('abort', onAbort, { once: true });
      if (signal?.aborted === true) onAbort();
      file.then(resolve, reject).finally(() => {
        timer?.cancel();
        signal?.removeEventListener('abort', onAbort);
      });
    });
  }

  async #respond(
    { method, headers, signal }: TransportRequest,
    file: ServedFile,
  ): Promise<TransportResponse> {
    const { snapshot } = file;
    file.lastUsedMs = this.#options.clock.monotonicMs();
    const common = snapshotHeaders(snapshot, file.etag);
    if (isHeldBy(headers, file.etag)) {
      return { status: 304, headers: unchangedHeaders(common), body: bodyOf() };
    }
    if (method === 'HEAD') {
      return {
        status: 200,
        headers: { ...common, 'content-length': String(snapshot.sizeBytes) },
        body: bodyOf(),
      };
    }
    // Honor a Range header only if the request names this file's ETag. A client such as `curl -C -` might
    // otherwise append the end of this snapshot to the start of an older one.
    const isNamed = headers['if-range'] === file.etag || (headers['if-match'] ?? '').includes(file.etag);
    const range = parseByteRange(isNamed ? headers['range'] : undefined, snapshot.sizeBytes);
    if (range.kind === 'unsatisfiable') return unsatisfiable(snapshot.sizeBytes);

    const fromByte = range.kind === 'part' ? range.fromByte : 0;
    const endByte = range.kind === 'part' ? range.throughByte + 1 : snapshot.sizeBytes;
    const body = await this.#open(file, fromByte, endByte, signal);
    const extent = { 'content-length': String(endByte - fromByte) };
    if (range.kind === 'whole') return { status: 200, headers: { ...common, ...extent }, body };
    const contentRange = `bytes ${fromByte}-${endByte - 1}/${snapshot.sizeBytes}`;
    return { status: 206, headers: { ...common, ...extent, 'content-range': contentRange }, body };
  }

  async #open(
    file: ServedFile,
    fromByte: number,
    endByte: number,
    signal: AbortSignal | undefined,
  ): Promise<SnapshotBody> {
    const { disk, clock, metrics } = this.#options;
    file.opening += 1;
    const opened = await disk.open(file.snapshot.path, { mode: 'read' }).finally(() => {
      file.opening -= 1;
    });
    const body = new SnapshotBody({
      file: opened,
      fromByte,
      endByte,
      written: file.digested,
      draft: file.draft,
      clock,
      signal,
      onReleased: (complete) => {
        file.readers.delete(body);
        file.lastUsedMs = clock.monotonicMs();
        if (complete) metrics.snapshotsServed.increment();
      },
    });
    // The client may have disconnected while the file was being opened.
    if (signal?.aborted !== true) file.readers.add(body);
    return body;
  }

  async #remove(file: ServedFile): Promise<void> {
    // Remove the file from the list first, so that no request finds it while it is being deleted.
    this.#files = this.#files.filter((each) => each !== file);
    for (const reader of file.readers) await reader.cut();
    await this.#options.disk.remove(file.snapshot.path);
  }

  #sweepLater(): void {
    if (this.#closed || this.#sweepTimer !== undefined || this.#files.length === 0) return;
    const nowMs = this.#options.clock.monotonicMs();
    const nextMs = Math.min(...this.#files.map((file) => usedMs(file) + IDLE_MS_MAX));
    this.#sweepTimer = this.#options.clock.setTimer(Math.max(1, nextMs - nowMs), () => {
      this.#sweepTimer = undefined;
      this.#sweep().catch((error: unknown) => {
        this.#options.logger.warn('an idle snapshot could not be removed', { error: messageOf(error) });
      });
    });
  }

  async #sweep(): Promise<void> {
    const idleSinceMs = this.#options.clock.monotonicMs() - IDLE_MS_MAX;
    try {
      for (const file of this.#files.filter((each) => usedMs(each) <= idleSinceMs)) await this.#remove(file);
    } finally {
      this.#sweepLater();
    }
  }
}

function usedMs(file: ServedFile): number {
  return Math.max(file.lastUsedMs, ...[...file.readers].map((reader) => reader.lastPulledMs));
}

export function prefersUndigested({ headers }: TransportRequest): boolean {
  return (headers['prefer'] ?? '').split(/[,;\s]+/).includes(UNDIGESTED);
}

/**
 * Returns true if a recent snapshot that lacks the latest writes will do. A new replica fetches those from
 * the log. A client that polls with `Prefer: wait` would otherwise never get a snapshot under constant
 * writes.
 */
export function takesRecentFile(request: TransportRequest): boolean {
  return prefersUndigested(request) || preferredWaitS(request) !== undefined;
}

function preferredWaitS({ headers }: TransportRequest): number | undefined {
  const wait = /(?:^|[,;\s])wait=(\d{1,4})(?:$|[,;\s])/.exec(headers['prefer'] ?? '')?.[1];
  return wait === undefined ? undefined : Math.min(Number(wait), WAIT_S_MAX);
}

function isCurrent(snapshot: SnapshotFile, store: Store): boolean {
  const { lsn, chain } = store.applied;
  return snapshot.lsn === lsn && snapshot.chain === chain;
}

/** Resolves to the export's draft as soon as there is one, if the client takes it, or else to the checked file. */
async function firstFileOf(exporting: RunningExport, takesDraft: boolean): Promise<ServedFile> {
  if (!takesDraft) return await exporting.file;
  await Promise.race([exporting.file, exporting.drafted.promise]);
  return exporting.draft ?? (await exporting.file);
}

async function exportTo(
  store: DraftingStore,
  path: string,
  onDraft: ((draft: SnapshotDraft) => void) | undefined,
): Promise<SnapshotFile> {
  try {
    return await store.exportSnapshot(path, onDraft);
  } catch (error) {
    if (isDiskFull(error)) {
      throw new ShiplogError('disk-full', `no space for a snapshot: ${error.message}`, { cause: error });
    }
    if (isShiplogError(error)) throw error;
    throw new ShiplogError('store-failed', `no snapshot could be made: ${messageOf(error)}`, {
      cause: error,
    });
  }
}

function unsatisfiable(sizeBytes: number): TransportResponse {
  const error = new ShiplogError(
    'range-not-satisfiable',
    `the range lies outside the file, which has ${sizeBytes} bytes`,
  );
  const content = Buffer.from(`${problemText(error)}\n`);
  return {
    status: error.status,
    headers: {
      'content-type': 'application/problem+json',
      'content-length': String(content.length),
      'content-range': `bytes */${sizeBytes}`,
    },
    body: bodyOf(content),
  };
}
