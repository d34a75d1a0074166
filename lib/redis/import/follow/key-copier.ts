/** Copies named keys from Redis to the cluster. Large keys have their own queue and upload, so they delay no others. */
import { Broadcast } from '../../../base/async/broadcast.ts';
import type { Clock } from '../../../env/time/clock.ts';
import { Notifier } from '../../../env/time/notifier.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { KeyMapping } from '../key-mapping.ts';
import type { KeyNotice } from '../key-notice.ts';
import type { KeyReader } from '../key-reader.ts';
import { pagesOf } from '../name-pages.ts';
import type { RedisChange } from '../redis-lines.ts';
import { CopyQueue } from './copy-queue.ts';
import type { FollowTarget } from './follow-target.ts';
import { type CopiedStream, type KnownStreams, digestOf } from './known-streams.ts';
import { NameMap } from './name-map.ts';

export interface KeyCopierOptions {
  readonly reader: KeyReader;
  readonly mapping: KeyMapping;
  readonly target: Pick<FollowTarget, 'upload'>;
  readonly streams: KnownStreams;
  readonly clock: Clock;
  readonly groupCalls: () => number;
  /** Throws unless all that was read so far came from the site's primary. */
  readonly checkPrimary: () => Promise<void>;
  /** Is called if a key is not queued, for lack of memory. */
  readonly onDropped: () => void;
}

/** What one attempt of an upload has found. It counts only once the cluster has confirmed that attempt. */
interface Findings {
  readonly large: Set<Bytes>;
  readonly losses: Map<Bytes, KeyNotice>;
  readonly streams: Map<Bytes, Omit<CopiedStream, 'groupCalls'>>;
}

const UPLOAD_KEYS = 50_000;
/** A key that changes all the time is written once in this time, and not as often as the cluster could. */
const REST_MS = 1_000;
/** After large keys, the uploader rests for a multiple of the time that they took. */
const LARGE_REST = { factor: 4, msMax: 30_000 };

export class KeyCopier {
  /** The keys whose last copy lacks data. */
  readonly losses = new NameMap<KeyNotice>();
  readonly #options: KeyCopierOptions;
  readonly #ordinary = new CopyQueue();
  readonly #large = new CopyQueue();
  readonly #rests: { readonly ordinary: Notifier; readonly large: Notifier };
  readonly #progressed = new Broadcast();
  /** The uploaders don't rest while a key has waited since this time or earlier. */
  #urgentThroughMs = -Infinity;

  constructor(options: KeyCopierOptions) {
    this.#options = options;
    this.#rests = { ordinary: new Notifier(options.clock), large: new Notifier(options.clock) };
  }

  get uncopiedCount(): number {
    return this.#ordinary.count + this.#large.count;
  }

  /** The time since which the oldest uncopied key has waited, or Infinity. */
  get oldestMs(): number {
    return Math.min(this.#ordinary.oldestMs, this.#large.oldestMs);
  }

  add(name: Bytes): void {
    if (!this.#ordinary.add(name, this.#options.clock.monotonicMs())) this.#options.onDropped();
    if (this.#ordinary.waitingCount === UPLOAD_KEYS) this.#rests.ordinary.notify();
  }

  async untilRoom(signal: AbortSignal): Promise<void> {
    while (this.#ordinary.waitingCount >= UPLOAD_KEYS) await this.#progressed.next(signal);
  }

  /** Hurries the keys that were added so far, and resolves once the cluster has them. */
  async flush(signal: AbortSignal): Promise<void> {
    const nowMs = this.#options.clock.monotonicMs();
    this.#urgentThroughMs = nowMs;
    this.#wake();
    while (this.oldestMs <= nowMs) await this.#progressed.next(signal);
  }

  /** Returns the two uploaders, which run until `signal` aborts. */
  start(signal: AbortSignal): readonly Promise<void>[] {
    signal.addEventListener('abort', () => Object.values(this.#rests).forEach((rest) => rest.close()));
    return [this.#copyOrdinary(signal), this.#copyLarge(signal)];
  }

  async #copyOrdinary(signal: AbortSignal): Promise<void> {
    const queue = this.#ordinary;
    while (!signal.aborted) {
      const taken = queue.take(UPLOAD_KEYS);
      // The other uploader may hold an older value of such a key, and store it after this one's.
      const alreadyLarge = new Set(taken.keys().filter((name) => this.#large.has(name)));
      const { large } = await this.#copy(
        'ordinary',
        [...taken.keys()].filter((name) => !alreadyLarge.has(name)),
      );
      for (const [name, sinceMs] of taken) {
        if (!large.has(name) && !alreadyLarge.has(name)) continue;
        if (!this.#large.add(name, sinceMs)) this.#options.onDropped();
      }
      queue.confirm();
      this.#progressed.fire();
      if (this.#isUrgent(this.#large)) this.#rests.large.notify();
      const isBehind = queue.waitingCount >= UPLOAD_KEYS || this.#isUrgent(queue);
      if (!isBehind && !signal.aborted) await this.#rests.ordinary.next(REST_MS);
    }
  }

  async #copyLarge(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    const queue = this.#large;
    while (!signal.aborted) {
      const startMs = clock.monotonicMs();
      await this.#copy('large', [...queue.take(UPLOAD_KEYS).keys()]);
      queue.confirm();
      this.#progressed.fire();
      const restMs = Math.min(LARGE_REST.factor * (clock.monotonicMs() - startMs), LARGE_REST.msMax);
      if (!this.#isUrgent(queue) && !signal.aborted) await this.#rests.large.next(Math.max(restMs, REST_MS));
    }
  }

  async #copy(uploader: 'ordinary' | 'large', names: readonly Bytes[]): Promise<Findings> {
    const { target, streams } = this.#options;
    const groupCalls = this.#options.groupCalls();
    let findings = noFindings();
    if (names.length === 0) return findings;
    await target.upload(uploader, () => this.#changesOf(names, (findings = noFindings()), uploader));
    for (const name of names) {
      if (findings.large.has(name)) continue;
      const [loss, stream] = [findings.losses.get(name), findings.streams.get(name)];
      if (loss === undefined) this.losses.delete(name);
      else this.losses.set(name, loss);
      if (stream === undefined) streams.delete(name);
      else streams.set(name, { ...stream, groupCalls });
    }
    return findings;
  }

  /** A key that Redis no longer has, or that is left out now, is deleted. */
  async *#changesOf(
    names: readonly Bytes[],
    { large, losses, streams }: Findings,
    uploader: 'ordinary' | 'large',
  ): AsyncGenerator<readonly RedisChange[], void> {
    const { mapping, checkPrimary } = this.#options;
    const deletes: RedisChange[] = [];
    const reader = this.#options.reader.with({
      onLarge: uploader === 'ordinary' ? (name) => large.add(name) : undefined,
      onNotice: (notice) => {
        const { name, isLoss, isLeftOut } = notice;
        if (isLoss === true) losses.set(name, notice);
        if (isLeftOut === true && mapping.faultOf(name) === undefined) {
          deletes.push({ key: mapping.storedKey(name) });
        }
      },
    });
    for await (const entries of reader.read(pagesOf(names))) {
      for (const { stream, value } of entries) {
        if (stream !== undefined) {
          streams.set(stream.name, { fingerprint: stream.fingerprint, digest: digestOf(value) });
        }
      }
      const changes = [...deletes.splice(0), ...entries];
      await checkPrimary();
      yield changes;
    }
    await checkPrimary();
    yield deletes;
  }

  #isUrgent(queue: CopyQueue): boolean {
    return queue.oldestMs <= this.#urgentThroughMs;
  }

  #wake(): void {
    for (const rest of Object.values(this.#rests)) rest.notify();
  }
}

function noFindings(): Findings {
  return { large: new Set(), losses: new Map(), streams: new Map() };
}
