/**
 * Downloads a snapshot from a peer into a complete, verified and durable file.
 *
 * After an interruption, the download requests only the rest. If the peer no longer has that snapshot, it
 * sends a newer one, and the download starts over. The caller learns this from `onBegin`, and must then fetch
 * the log from the newer position.
 */
import { createHash, type Hash } from 'node:crypto';
import { dirname } from 'node:path';
import { ERROR_KINDS, messageOf, ShiplogError } from '../../base/errors.ts';
import { LIMITS, MIB } from '../../base/limits.ts';
import { errorFromProblem } from '../../protocol/problem.ts';
import { backoffMs } from '../../env/time/backoff.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import { type Disk, type DiskFile, writeFully } from '../../env/disk/disk.ts';
import type { Random } from '../../env/random.ts';
import { readBody, type Transport, type TransportResponse } from '../../env/network/transport.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { type Progress, ProgressMeter } from './progress-meter.ts';
import {
  UNDIGESTED,
  readSnapshotEtag,
  readSnapshotExtent,
  readSnapshotHeaders,
  sha256Of,
  type SnapshotDescription,
} from './snapshot-headers.ts';

/**
 * The peer answers within this time, even while it is making the snapshot. It is well below
 * `LIMITS.peerSilentMs`, after which the connection counts as broken.
 */
const PREFERRED_WAIT_S = 5;
const ATTEMPTS_WITHOUT_PROGRESS_MAX = 10;
const BACKOFF = { firstMs: 100, maxMs: 5_000 };
/** The bytes between two background syncs. At most twice this amount is ever unsynced. */
const SYNC_BYTES = 32 * MIB;

export interface SnapshotDownloadOptions {
  readonly transport: Transport;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly baseUrl: string;
  /** The position that the snapshot must include. If omitted, any recent snapshot will do. */
  readonly min?: string;
  /** Extra headers for every request, with lower-case names. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The final path of the snapshot. An existing file is replaced. */
  readonly path: string;
  /** The path of the incomplete file, which nothing else may use. The default is `<path>.part`. */
  readonly partPath?: string;
  /**
   * Called before the first byte is stored, and again if the peer switches to another snapshot. If it throws,
   * the download fails.
   */
  readonly onBegin?: (description: SnapshotDescription) => void | Promise<void>;
  /**
   * Called with a `reason` when an attempt fails without receiving any bytes, and with undefined when the
   * peer responds normally. `refusal` is the peer's error response.
   */
  readonly onStalled?: (reason: string | undefined, refusal?: ShiplogError) => void;
  /** The download fails after this many consecutive attempts that receive no bytes. */
  readonly attemptsWithoutProgressMax?: number;
  /** The bytes between two background syncs, which keep the final sync short. */
  readonly syncBytes?: number;
  readonly signal?: AbortSignal;
}

export interface DownloadedSnapshot extends SnapshotDescription {
  /** The SHA-256 of the file, in hex. */
  readonly sha256: string;
}

interface PartialFile {
  readonly description: SnapshotDescription;
  /** It is temporary until the peer has reported the file's SHA-256. */
  etag: string;
  readonly file: DiskFile;
  /** The running SHA-256 of the bytes stored so far. */
  hash: Hash;
  heldBytes: number;
  /** The most recently started sync of the file. */
  syncing: Promise<void>;
  syncedBytes: number;
  meter: ProgressMeter;
}

export class SnapshotDownload {
  readonly #options: SnapshotDownloadOptions;
  readonly #partPath: string;
  #partial: PartialFile | undefined;

  constructor(options: SnapshotDownloadOptions) {
    this.#options = options;
    this.#partPath = options.partPath ?? `${options.path}.part`;
  }

  get progress(): Progress {
    return this.#partial?.meter.progress ?? { doneBytes: 0, totalBytes: null, bytesPerS: 0, etaS: null };
  }

  /**
   * Resolves once the file is at `path`, is synced, and has the announced size and SHA-256.
   * @throws ShiplogError `peer-protocol` if the bytes arrived damaged, `timeout` after too many attempts, or
   *   `disk-full`.
   * @throws the peer's refusal, an error from `onBegin`, or the signal's abort reason.
   */
  async run(): Promise<DownloadedSnapshot> {
    const { disk, path } = this.#options;
    await disk.remove(this.#partPath);
    try {
      const partial = await this.#fetchAll();
      const sha256 = verify(partial, this.#options.baseUrl);
      await partial.syncing;
      await partial.file.sync();
      await partial.file.close();
      await disk.rename(this.#partPath, path);
      await disk.syncDirectory(dirname(path));
      return { ...partial.description, sha256 };
    } catch (error) {
      await this.#discard();
      throw error;
    }
  }

  async #fetchAll(): Promise<PartialFile> {
    const { clock, random, logger, baseUrl, signal, onStalled } = this.#options;
    const attemptsMax = this.#options.attemptsWithoutProgressMax ?? ATTEMPTS_WITHOUT_PROGRESS_MAX;
    let attemptsWithoutProgress = 0;
    for (;;) {
      const before = this.#partial?.heldBytes ?? 0;
      const outcome = await this.#attempt();
      signal?.throwIfAborted();
      if (outcome.kind === 'complete') return outcome.partial;
      if (outcome.kind === 'wait') {
        attemptsWithoutProgress = 0;
        onStalled?.(undefined);
      } else {
        const heldBytes = this.#partial?.heldBytes ?? 0;
        attemptsWithoutProgress = heldBytes > before ? 0 : attemptsWithoutProgress + 1;
        if (attemptsWithoutProgress > 0) onStalled?.(outcome.reason, outcome.refusal);
        if (attemptsWithoutProgress >= attemptsMax) {
          throw new ShiplogError(
            'timeout',
            `no snapshot from ${baseUrl}: ${attemptsMax} attempts in a row brought nothing, the last: ` +
              outcome.reason,
          );
        }
        if (heldBytes > 0) {
          logger.info('the snapshot was cut; going on', { peer: baseUrl, heldBytes, reason: outcome.reason });
        }
      }
      await sleep(clock, backoffMs(BACKOFF, attemptsWithoutProgress, random), signal);
    }
  }

  /** Makes one attempt. Returns a retryable failure as an outcome, and throws any other failure. */
  async #attempt(): Promise<AttemptOutcome> {
    const { signal } = this.#options;
    const exchange = new AbortController();
    const onAbort = (): void => exchange.abort(signal!.reason);
    signal?.addEventListener('abort', onAbort, { once: true });
    try {
      signal?.throwIfAborted();
      return await this.#exchange(exchange.signal);
    } catch (error) {
      if (error instanceof TransferInterrupted) return { kind: 'cut', reason: error.message };
      throw error;
    } finally {
      signal?.removeEventListener('abort', onAbort);
      // Abort the request, so that the peer stops sending a body that was only partly read.
      exchange.abort(new Error('the exchange is over'));
    }
  }

  async #exchange(signal: AbortSignal): Promise<AttemptOutcome> {
    const held = this.#partial;
    if (held !== undefined && held.heldBytes > 0 && sha256Of(held.etag) === undefined) {
      const outcome = await this.#fetchDigest(held, signal);
      if (outcome.kind !== 'complete' || held.heldBytes === held.description.sizeBytes) return outcome;
    }
    const response = await this.#request(
      'GET',
      { prefer: `wait=${PREFERRED_WAIT_S}, ${UNDIGESTED}`, ...this.#rangeHeaders() },
      signal,
    );
    if (response.status !== 200 && response.status !== 206) return await this.#refused(response, signal);
    const partial = await this.#accept(response);
    this.#options.onStalled?.(undefined);
    await this.#store(partial, response, signal);
    return sha256Of(partial.etag) === undefined
      ? await this.#fetchDigest(partial, signal)
      : { kind: 'complete', partial };
  }

  /**
   * Asks for the file's SHA-256, which the peer may not have known when it began to send. The download needs
   * it to verify the file, and to resume.
   */
  async #fetchDigest(partial: PartialFile, signal: AbortSignal): Promise<AttemptOutcome> {
    const response = await this.#request(
      'HEAD',
      { prefer: `wait=${PREFERRED_WAIT_S}`, 'if-match': partial.etag },
      signal,
    );
    if (response.status === 412) {
      partial.heldBytes = 0;
      return { kind: 'cut', reason: 'the peer has removed the file before it told its digest' };
    }
    if (response.status !== 200) return await this.#refused(response, signal);
    partial.etag = readSnapshotEtag(response.headers);
    return { kind: 'complete', partial };
  }

  #request(
    method: 'GET' | 'HEAD',
    own: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<TransportResponse> {
    const { transport, baseUrl, headers, min } = this.#options;
    const request = {
      method,
      target: min === undefined ? '/snapshot' : `/snapshot?min=${min}`,
      headers: { ...headers, ...own },
      signal,
    };
    return this.#awaitPeer(
      transport.request(baseUrl, method === 'GET' ? { ...request, borrowsBody: true } : request),
      signal,
    );
  }

  #rangeHeaders(): Record<string, string> {
    const partial = this.#partial;
    if (partial === undefined || partial.heldBytes === 0) return {};
    return { range: `bytes=${partial.heldBytes}-`, 'if-range': partial.etag };
  }

  async #refused(response: TransportResponse, signal: AbortSignal): Promise<AttemptOutcome> {
    const body = await this.#awaitPeer(readBody(response.body, LIMITS.controlPayloadBytesMax), signal);
    if (response.status === 202) return { kind: 'wait' };
    const error = errorFromProblem(response.status, body);
    // An error from other software, such as a proxy's 502, has the code `peer-protocol`.
    const isTransient =
      response.status >= 500 && (error.code === 'peer-protocol' || ERROR_KINDS[error.code].retryable);
    if (isTransient && error.code !== 'disk-full') {
      return { kind: 'cut', reason: error.message, refusal: error };
    }
    throw error;
  }

  /** Returns the partial file if the response continues it, and otherwise a new one. */
  async #accept(response: TransportResponse): Promise<PartialFile> {
    const { fromByte, sizeBytes } = readSnapshotExtent(response.status, response.headers);
    const etag = readSnapshotEtag(response.headers);
    const description = readSnapshotHeaders(response.headers, sizeBytes);
    const held = this.#partial;
    const isSame = held !== undefined && held.etag === etag;
    if (isSame && fromByte === held.heldBytes && sizeBytes === held.description.sizeBytes) return held;
    if (fromByte !== 0) {
      throw new ShiplogError(
        'peer-protocol',
        `the peer sends bytes from ${fromByte} of ${etag}, ` +
          `expected from ${held?.heldBytes ?? 0} of ${held?.etag ?? 'any'}`,
      );
    }
    return await this.#begin(description, etag, isSame);
  }

  async #begin(description: SnapshotDescription, etag: string, isSame: boolean): Promise<PartialFile> {
    const { disk, clock, logger, baseUrl, onBegin } = this.#options;
    const previous = this.#partial;
    if (previous !== undefined) {
      logger.info('the snapshot starts over', {
        peer: baseUrl,
        lsn: description.lsn,
        heldBytes: previous.heldBytes,
      });
    }
    const file = previous?.file ?? (await disk.open(this.#partPath, { mode: 'create' }));
    await file.truncate(0);
    const meter = new ProgressMeter(clock, description.sizeBytes);
    const partial: PartialFile = {
      description,
      etag,
      file,
      hash: createHash('sha256'),
      heldBytes: 0,
      syncing: Promise.resolve(),
      syncedBytes: 0,
      meter,
    };
    this.#partial = partial;
    const freeBytes = await disk.freeBytes(dirname(this.#partPath));
    if (freeBytes < description.sizeBytes) {
      throw new ShiplogError(
        'disk-full',
        `the snapshot has ${description.sizeBytes} bytes, only ${freeBytes} are free for ${this.#partPath}`,
      );
    }
    if (!isSame) await onBegin?.(description);
    return partial;
  }

  async #store(partial: PartialFile, response: TransportResponse, signal: AbortSignal): Promise<void> {
    const { sizeBytes } = partial.description;
    const { syncBytes = SYNC_BYTES } = this.#options;
    const chunks = response.body[Symbol.asyncIterator]();
    while (partial.heldBytes < sizeBytes) {
      const { done, value } = await this.#awaitPeer(chunks.next(), signal);
      if (done === true) {
        throw new TransferInterrupted(`the body ended at byte ${partial.heldBytes} of ${sizeBytes}`);
      }
      if (partial.heldBytes + value.length > sizeBytes) {
        throw new ShiplogError(
          'peer-protocol',
          `the peer sends more than the ${sizeBytes} bytes it announced`,
        );
      }
      const written = writeFully(partial.file, partial.heldBytes, value);
      // Hash the chunk while it is being written. A failed write fails the whole download.
      partial.hash.update(value);
      await written;
      partial.heldBytes += value.length;
      partial.meter.add(value.length);
      if (partial.heldBytes - partial.syncedBytes >= syncBytes) await this.#beginSync(partial);
    }
    // The file is complete. Read to the end of the body, so that the connection can be reused.
    await this.#awaitPeer(chunks.next(), signal).catch(() => {});
  }

  /**
   * Starts the next background sync once the previous one has ended, so that the download can't outrun the
   * disk. A failed sync is not retried, because a second one can report success although the bytes are lost.
   */
  async #beginSync(partial: PartialFile): Promise<void> {
    await partial.syncing;
    partial.syncedBytes = partial.heldBytes;
    partial.syncing = partial.file.sync();
    // A failure is thrown later, where `syncing` is awaited.
    partial.syncing.catch(() => {});
  }

  /** Turns a timeout or a transport error into `TransferInterrupted`. */
  #awaitPeer<Value>(promise: Promise<Value>, signal: AbortSignal): Promise<Value> {
    return new Promise((resolve, reject) => {
      const onAbort = (): void => finish(() => reject(signal.reason as Error));
      const timer = this.#options.clock.setTimer(LIMITS.peerSilentMs, () => {
        finish(() => reject(new TransferInterrupted(`the peer said nothing for ${LIMITS.peerSilentMs} ms`)));
      });
      const finish = (settle: () => void): void => {
        timer.cancel();
        signal.removeEventListener('abort', onAbort);
        settle();
      };
      signal.addEventListener('abort', onAbort, { once: true });
      promise.then(
        (value) => finish(() => resolve(value)),
        (error: unknown) => finish(() => reject(new TransferInterrupted(messageOf(error)))),
      );
    });
  }

  async #discard(): Promise<void> {
    try {
      await this.#partial?.file.close();
      await this.#options.disk.remove(this.#partPath);
    } catch (error) {
      // The caller needs the error that ended the download. The next download removes the partial file.
      this.#options.logger.warn('a partial snapshot could not be removed', { error: messageOf(error) });
    }
  }
}

type AttemptOutcome =
  | { readonly kind: 'complete'; readonly partial: PartialFile }
  /** The peer is still making the file. */
  | { readonly kind: 'wait' }
  | { readonly kind: 'cut'; readonly reason: string; readonly refusal?: ShiplogError };

/** The transfer broke off. The bytes stored so far are valid, and the download can resume. */
class TransferInterrupted extends Error {}

function verify(partial: PartialFile, baseUrl: string): string {
  const got = partial.hash.digest('hex');
  const sha256 = sha256Of(partial.etag);
  if (got !== sha256) {
    throw new ShiplogError(
      'peer-protocol',
      `the snapshot from ${baseUrl} arrived damaged: its SHA-256 is ${got}, announced ${sha256}`,
    );
  }
  return got;
}
