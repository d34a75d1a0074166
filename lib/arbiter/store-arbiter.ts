/**
 * An arbiter on any store that can write under a condition.
 *
 * The version is a hash of the text. A store's own counter would not do: it starts again when the store is
 * wiped, so that one number could name two texts. A swap first reads the entry and compares the hash. It then
 * writes under the condition that the entry is still the one that it has read.
 *
 * That read also covers MinIO, which lets `If-Match` pass if the object does not exist.
 */
import { hash } from 'node:crypto';
import * as v from 'valibot';
import { validated } from '../base/schema.ts';
import { unlessAborted } from '../base/async/unless-aborted.ts';
import { type Random, randomId } from '../env/random.ts';
import {
  type Arbiter,
  type FailedChecks,
  type StoredText,
  type SwapResult,
  UnfitArbiterError,
  type ArbiterEntry,
} from './arbiter.ts';
import type { ConditionalStore, Entry } from './conditional-store.ts';

export interface StoreArbiterOptions<Tag> {
  readonly url: string;
  readonly store: ConditionalStore<Tag>;
  /** The key of the text. `verify` writes to a second key, which has the suffix `.probe`. */
  readonly key: string;
  readonly random: Random;
  /** Closes the connections of the store. */
  readonly close: () => Promise<void>;
}

/** All nodes share the probe, and may race for it. In each round, at least one of them wins. */
const PROBE_ROUNDS_MAX = 32;

export class StoreArbiter<Tag> implements Arbiter {
  readonly url: string;
  readonly probe: ArbiterEntry = {
    read: (signal) => this.#read(this.#probeKey, signal),
    compareAndSwap: (expectedVersion, text, signal) =>
      this.#swap(this.#probeKey, expectedVersion, text, signal),
  };
  readonly failedChecks: FailedChecks | undefined;
  readonly #options: StoreArbiterOptions<Tag>;

  constructor(options: StoreArbiterOptions<Tag>) {
    this.url = options.url;
    this.failedChecks = options.store.failedChecks?.bind(options.store);
    this.#options = options;
  }

  read(signal: AbortSignal): Promise<StoredText | null> {
    return this.#read(this.#options.key, signal);
  }

  compareAndSwap(expectedVersion: string | null, text: string, signal: AbortSignal): Promise<SwapResult> {
    return this.#swap(this.#options.key, expectedVersion, text, signal);
  }

  /** The probe also shows at start-up, and not only in a failover, whether this node may write. */
  verify(signal: AbortSignal): Promise<void> {
    return untilAborted(signal, async () => {
      await this.#options.store.checkFitness?.(signal);
      const outdated = await this.#replaceProbe(signal);
      if (await this.#putProbe(outdated, signal)) {
        throw ignoresConditions('it accepted a write that expected an outdated version');
      }
      if (await this.#putProbe(null, signal)) {
        throw ignoresConditions('it replaced an entry although the write expected none');
      }
    });
  }

  close(): Promise<void> {
    return this.#options.close();
  }

  #read(key: string, signal: AbortSignal): Promise<StoredText | null> {
    const { store } = this.#options;
    return untilAborted(signal, async () => storedTextOf(await store.get(key, signal)));
  }

  #swap(key: string, expectedVersion: string | null, text: string, signal: AbortSignal): Promise<SwapResult> {
    const { store } = this.#options;
    return untilAborted<SwapResult>(signal, async () => {
      const entry = await store.get(key, signal);
      if ((storedTextOf(entry)?.version ?? null) !== expectedVersion) return { kind: 'conflict' };
      const isStored = await store.put(key, text, entry?.tag ?? null, signal);
      return isStored ? { kind: 'swapped', version: versionOf(text) } : { kind: 'conflict' };
    });
  }

  /** Replaces the probe under a condition that holds, and returns the tag that is now outdated. */
  async #replaceProbe(signal: AbortSignal): Promise<Tag> {
    let refused: Entry<Tag> | undefined;
    for (let round = 0; round < PROBE_ROUNDS_MAX; round += 1) {
      const entry = await this.#options.store.get(this.#probeKey, signal);
      if (entry !== null && entry.text === refused?.text) {
        throw new UnfitArbiterError(
          'the store refused a write whose condition held, so no swap can succeed: choose another arbiter',
        );
      }
      const isStored = await this.#putProbe(entry?.tag ?? null, signal, fieldsOf(entry));
      if (entry === null) continue;
      if (isStored) return entry.tag;
      refused = entry;
    }
    throw new Error(`${this.#probeKey} could not be written in ${PROBE_ROUNDS_MAX} attempts`);
  }

  #putProbe(expected: Tag | null, signal: AbortSignal, kept: object = {}): Promise<boolean> {
    const { store, random } = this.#options;
    // The text is random, because equal texts may get equal tags.
    return store.put(this.#probeKey, JSON.stringify({ ...kept, probe: randomId(random) }), expected, signal);
  }

  get #probeKey(): string {
    return `${this.#options.key}.probe`;
  }
}

function storedTextOf(entry: Entry<unknown> | null): StoredText | null {
  return entry === null || entry.text === null ? null : { text: entry.text, version: versionOf(entry.text) };
}

/** Returns the fields of another node's message, which a node in a loop of restarts would erase for ever. */
function fieldsOf(entry: Entry<unknown> | null): object {
  return validated(v.pipe(v.string(), v.parseJson(), v.looseObject({})), entry?.text) ?? {};
}

function versionOf(text: string): string {
  return hash('sha256', text).slice(0, 32);
}

/** Runs `work`, but rejects as soon as the signal aborts. A call to a disk can't be interrupted. */
async function untilAborted<Result>(signal: AbortSignal, work: () => Promise<Result>): Promise<Result> {
  signal.throwIfAborted();
  const outcome = await unlessAborted(
    work().then((result) => ({ result })),
    signal,
  );
  if (outcome === undefined) throw signal.reason;
  return outcome.result;
}

function ignoresConditions(evidence: string): UnfitArbiterError {
  return new UnfitArbiterError(
    `the store ignores the condition of a write (${evidence}), so two nodes could both become the ` +
      'primary: choose another arbiter',
  );
}
