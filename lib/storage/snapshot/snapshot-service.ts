/**
 * `GET /snapshot`: the whole table at one position, as a plain SQLite file.
 *
 * One file serves all who ask: who comes while one is being made waits for that one, who comes
 * right after gets the same. A transfer that was cut names the file it had by its ETag and gets the
 * rest of exactly that file, or a whole new one — never the rest of another.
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
import {
  UNDIGESTED,
  etagOf,
  interimEtagOf,
  isHeldBy,
  snapshotHeaders,
  unchangedHeaders,
} from './snapshot-headers.ts';

/** One that a slow reader is still fetching, one that is new. */
const FILES_KEPT = 2;
/** One more where both of those are being read, and too old for who needs one now … */
const FILES_MAX = 3;
/** … and one that no backup can take: without it a newcomer would have to wait until one is done. */
const FILES_MAX_FOR_NODES = 4;
/** A file this young is new enough for the next who asks. */
const FRESH_MS = 5_000;
/** A cut transfer can be resumed this long. */
const IDLE_MS_MAX = 10 * 60_000;
/** A node whose transfer was cut comes back sooner. */
const RESUMED_MS_MAX = 10_000;
/** A reader that asked for nothing this long loses its file when the room is needed. */
const STALLED_MS = 60_000;
/** Left free beside a snapshot, for the log. */
const FREE_BYTES_MARGIN = 64 * MIB;
const WAIT_S_MAX = 60;

export interface SnapshotServiceOptions {
  /** The store of now, or undefined while there is no consistent state. */
  readonly store: () => Store | undefined;
  /** The LSN after which the log can be had. */
  readonly logStartLsn: () => number;
  /** Resolves once the store has everything through `lsn`. */
  readonly untilApplied: (lsn: number) => Promise<void>;
  readonly disk: Disk;
  readonly clock: Clock;
  /** For the files; nothing else may be in it. */
  readonly directory: string;
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, 'snapshotsServed'>;
}

export interface SnapshotTask extends Progress {
  readonly name: string;
}

interface ServedFile {
  readonly snapshot: SnapshotFile;
  /** Interim until it is digested. */
  etag: string;
  readonly interimEtag: string;
  /** Resolves to this file. */
  readonly digested: Promise<ServedFile>;
  /** What it was made of. A node that reseeded has another store, maybe of another history. */
  readonly store: Store;
  readonly madeAtMs: number;
  lastUsedMs: number;
  readonly readers: Set<SnapshotBody>;
  /** Readers to be: the file must not go while it is being opened for them. */
  opening: number;
}

export class SnapshotService {
  readonly #options: SnapshotServiceOptions;
  /** Oldest first. */
  #files: ServedFile[] = [];
  #exporting: { readonly file: Promise<ServedFile>; readonly meter: ProgressMeter } | undefined;
  #fileCount = 0;
  #sweepTimer: Timer | undefined;
  #closed = false;
  /** Whoever needs a snapshot asks again in a second. */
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
   * Answers GET and HEAD. Waits while the file is being made, and its digest too, unless the request prefers
   * to have it `undigested`; with `Prefer: wait=<seconds>` it waits no longer than that and then answers 202,
   * so that a node can tell a long export from a dead peer.
   * @param throughLsn what the file has to have. Undefined: whoever asks goes on with the log, so that a
   * recent file does.
   * @throws ShiplogError `not-ready`, `disk-full`, `overloaded`, `position-not-reached`,
   * `precondition-failed`, `stopping`, `store-failed`.
   */
  async serve(request: TransportRequest, throughLsn?: number): Promise<TransportResponse> {
    const made = this.#requestedFile(request) ?? this.#fileWith(throughLsn);
    const file = await this.#waitFor(
      prefersUndigested(request) ? made : made.then(({ digested }) => digested),
      request,
    );
    if (file === undefined) return { status: 202, headers: { 'content-length': '0' }, body: bodyOf() };
    return await this.#respond(request, file);
  }

  /** What is under way, for `/status`. */
  get tasks(): readonly SnapshotTask[] {
    const making =
      this.#exporting === undefined ? [] : [{ name: 'make snapshot', ...this.#exporting.meter.progress }];
    const sending = this.#files.flatMap((file) =>
      [...file.readers].map((reader) => ({ name: 'send snapshot', ...reader.progress })),
    );
    return [...making, ...sending];
  }

  /**
   * Cuts those who are reading, and removes the files. An export that is under way is waited for, unless the
   * store has given it up.
   */
  async close(): Promise<void> {
    this.#closed = true;
    this.#sweepTimer?.cancel();
    await this.#exporting?.file.catch(() => {});
    for (const file of [...this.#files]) await this.#remove(file);
  }

  /** The file that the request says it wants a part of, where it is still there. */
  #requestedFile({ headers }: TransportRequest): Promise<ServedFile> | undefined {
    const files = this.#files.filter((each) => each.store === this.#options.store());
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

  /** See `serve`. */
  async #fileWith(throughLsn: number | undefined): Promise<ServedFile> {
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
        this.#startExport(store, throughLsn);
        return await this.#exporting!.file;
      }
      const file = await this.#exporting.file;
      // What was begun for somebody else may be older than what is wanted here.
      if (throughLsn === undefined || file.snapshot.lsn >= throughLsn) return file;
    }
  }

  #isRecentEnough({ snapshot, store, madeAtMs }: ServedFile, throughLsn: number | undefined): boolean {
    const { clock, logStartLsn } = this.#options;
    // Also a node that names what it needs goes on with the log.
    if (snapshot.lsn < logStartLsn()) return false;
    if (throughLsn !== undefined) return snapshot.lsn >= throughLsn;
    return clock.monotonicMs() - madeAtMs <= FRESH_MS || isCurrent(snapshot, store);
  }

  #startExport(store: Store, throughLsn: number | undefined): void {
    const meter = new ProgressMeter(this.#options.clock, store.sizeBytes());
    const file = this.#export(store, throughLsn).finally(() => {
      this.#exporting = undefined;
    });
    this.#exporting = { file, meter };
    // All who wait may have gone by the time it fails.
    file.then(
      () => this.#failureLog.end(),
      (error: unknown) => this.#failureLog.note(error),
    );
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
    const snapshot = await exportTo(store, path);
    const nowMs = clock.monotonicMs();
    logger.info('made a snapshot', {
      lsn: snapshot.lsn,
      bytes: snapshot.sizeBytes,
      ms: Math.round(nowMs - startedMs),
    });
    const interimEtag = interimEtagOf(`${Math.round(clock.wallMs())}-${this.#fileCount}`);
    const file: ServedFile = {
      snapshot,
      etag: interimEtag,
      interimEtag,
      digested: snapshot.sha256.then((sha256) => {
        file.etag = etagOf(sha256);
        return file;
      }),
      store,
      madeAtMs: nowMs,
      lastUsedMs: nowMs,
      readers: new Set(),
      opening: 0,
    };
    // Without a digest nobody can use it.
    file.digested.catch((error: unknown) => {
      logger.warn('a snapshot could not be digested', { error: messageOf(error) });
      return this.#remove(file).catch(() => {});
    });
    this.#files.push(file);
    this.#sweepLater();
    return file;
  }

  /**
   * Removes files that are too many. Where all are being read, the newest has to do for a node that can go on
   * from it: it is returned.
   * @throws ShiplogError `overloaded`.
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
   * Until so many bytes are free, files go that are only kept in case somebody comes back for the rest.
   * @returns how many are free.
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

  /** One that is being digested has a node that waits for its digest, though it may have read all of it. */
  #isInUse({ etag, interimEtag, opening, readers }: ServedFile): boolean {
    const stalledBeforeMs = this.#options.clock.monotonicMs() - STALLED_MS;
    return (
      etag === interimEtag ||
      opening > 0 ||
      [...readers].some((reader) => reader.lastPulledMs >= stalledBeforeMs)
    );
  }

  /**
   * Undefined where it took longer than the request wanted to wait. It goes on when one of those who wait for
   * it leaves.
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
    // A range that doesn't say of which file is answered with a whole file: `curl -C -` asks so, and
    // would append the end of a new snapshot to the beginning of an old one. So it stops with an error.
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
      clock,
      signal,
      onReleased: (complete) => {
        file.readers.delete(body);
        file.lastUsedMs = clock.monotonicMs();
        if (complete) metrics.snapshotsServed.increment();
      },
    });
    // The peer may have left while the file was being opened.
    if (signal?.aborted !== true) file.readers.add(body);
    return body;
  }

  async #remove(file: ServedFile): Promise<void> {
    // First out of the list: nobody may find it while it goes.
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

function prefersUndigested({ headers }: TransportRequest): boolean {
  return (headers['prefer'] ?? '').split(/[,;\s]+/).includes(UNDIGESTED);
}

/**
 * Nodes that join ask so: they go on with the log. And who asks again until the file is made can't be given
 * one of the moment of each asking, or would never get any.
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

async function exportTo(store: Store, path: string): Promise<SnapshotFile> {
  try {
    return await store.exportSnapshot(path);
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
