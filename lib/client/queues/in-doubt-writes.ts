/**
 * Keeps a write that the program has given up from overtaking a later write of the same key.
 *
 * The abandoned write is in doubt: its request may still wait in a proxy, a replica or a frozen primary. So
 * the client resolves it before sending the later write. Afterwards, the abandoned write has either happened
 * or never will.
 *
 * A script may change any key under a prefix. So it is ordered with all writes there that may have been given up.
 */
import type { AckLevel } from '../../protocol/ack-level.ts';
import type { Resolution } from '../calls/resolution.ts';
import { type Deadline, waitForWrite } from '../time/deadline.ts';
import { RUNTIME_TIMERS } from '../time/timers.ts';

type SendResolution = (resolution: Resolution, deadline: Deadline) => Promise<void>;

/** The keys that a write may change. */
interface WriteScope {
  readonly keys: readonly string[];
  readonly anyKeyUnder: string | undefined;
}

interface SentWrite extends WriteScope {
  readonly sentMs: number;
  readonly signal: AbortSignal | undefined;
  /** This exists only once another write waits for this one. */
  ending?: PromiseWithResolvers<void>;
}

interface GivenUpWrite extends WriteScope {
  readonly idempotencyKey: string;
  /** Resolves when the current attempt to resolve this write has ended, with or without success. */
  resolving?: Promise<void> | undefined;
}

/**
 * Above this many keys in doubt, every new write first resolves the oldest writes. That bounds the memory.
 */
const KEYS_MAX = 50_000;
/** The caller of a request that has been out for this long may have given up, without saying so yet. */
const LATE_MS = 100;

export type KeySelection = readonly string[] | { readonly prefix: string };

export class InDoubtWrites {
  readonly #send: SendResolution;
  readonly #oldestFirst = new Set<GivenUpWrite>();
  readonly #givenUp = new KeyIndex<GivenUpWrite>();
  readonly #running = new KeyIndex<Promise<unknown>>();
  readonly #givenUpScripts = new Set<GivenUpWrite>();
  readonly #sent = new Set<SentWrite>();
  #sentScriptCount = 0;
  #keyCount = 0;

  constructor(send: SendResolution) {
    this.#send = send;
  }

  get isEmpty(): boolean {
    return this.#oldestFirst.size === 0 && this.#running.isEmpty && this.#sent.size === 0;
  }

  /** Remembers a request that has ended while one of its attempts may still be executed. */
  noteGivenUp(keys: readonly string[], idempotencyKey: string, anyKeyUnder?: string): void {
    if (keys.length === 0 && anyKeyUnder === undefined) return;
    const write = { idempotencyKey, keys: keys.length > 0 ? keys : [anyKeyUnder!], anyKeyUnder };
    this.#oldestFirst.add(write);
    this.#givenUp.add(write.keys, write);
    if (anyKeyUnder !== undefined) this.#givenUpScripts.add(write);
    this.#keyCount += write.keys.length;
  }

  /** Remembers a request that is leaving. Call the returned function when it has ended. */
  noteSent({ keys, anyKeyUnder }: WriteScope, signal: AbortSignal | undefined): () => void {
    const write: SentWrite = { keys, anyKeyUnder, signal, sentMs: RUNTIME_TIMERS.monotonicMs() };
    const scriptCount = anyKeyUnder === undefined ? 0 : 1;
    this.#sent.add(write);
    this.#sentScriptCount += scriptCount;
    return () => {
      this.#sent.delete(write);
      this.#sentScriptCount -= scriptCount;
      write.ending?.resolve();
    };
  }

  /**
   * Makes later writes of these keys wait until this request has ended. Resolving it as an in-doubt write
   * would fail the calls that still await it. The gateway's client notes each write here. Any other client
   * notes a request only when the program aborts one of the calls in it.
   */
  noteRunning(keys: readonly string[], request: Promise<unknown>): void {
    const ended: Promise<void> = Promise.allSettled([request]).then(() => this.#running.delete(keys, ended));
    this.#running.add(keys, ended);
  }

  hasGivenUp(keys: readonly string[]): boolean {
    return this.#keyCount > 0 && this.#givenUpWrites(keys).size > 0;
  }

  /** Returns true if a write of these keys has to call `resolve` first. */
  delays(keys: readonly string[], anyKeyUnder?: string): boolean {
    if (this.#keyCount > KEYS_MAX || this.#running.hasAny(keys)) return true;
    const widest = anyKeyUnder === undefined ? keys : { prefix: anyKeyUnder };
    return (
      this.#lateWrites(widest).length > 0 || (this.#keyCount > 0 && this.#givenUpWrites(widest).size > 0)
    );
  }

  /** Resolves when no write of these keys that has been given up so far can happen any more. */
  async resolve(
    keys: KeySelection,
    ack: AckLevel | undefined,
    deadline: Deadline,
    anyKeyUnder?: string,
  ): Promise<void> {
    const widest = anyKeyUnder === undefined ? keys : { prefix: anyKeyUnder };
    // The lookup happens once, so a request waits only for older requests, and never for itself.
    const late = this.#lateWrites(widest).map((write) => (write.ending ??= Promise.withResolvers()).promise);
    const running = [...this.#running.find(keys).keys(), ...late];
    if (running.length > 0) await waitForWrite(Promise.all(running), deadline);
    const due = new Map([...this.#excess(), ...this.#givenUpWrites(widest)]);
    // Wait for all requests before reporting a failure, because the caller then cancels their timeout.
    const resolutions = Array.from(due, ([write, key]) => this.#resolveOne(write, key, ack, deadline));
    await Promise.allSettled(resolutions);
    await Promise.all(resolutions);
  }

  /** Returns the requests that may have been given up, and that only a script could meet on these keys. */
  #lateWrites(selection: KeySelection): SentWrite[] {
    if (this.#sentScriptCount === 0 && !('prefix' in selection)) return [];
    const lateMs = RUNTIME_TIMERS.monotonicMs() - LATE_MS;
    const isLate = ({ sentMs, signal }: SentWrite): boolean => sentMs < lateMs || signal?.aborted === true;
    return [...this.#sent].filter((write) => isLate(write) && mayMeet(write, selection));
  }

  /** Returns the in-doubt writes that may change the selected keys, each with one of its own keys. */
  #givenUpWrites(selection: KeySelection): Map<GivenUpWrite, string> {
    const found = this.#givenUp.find(selection);
    for (const write of this.#givenUpScripts) if (mayMeet(write, selection)) found.set(write, write.keys[0]!);
    return found;
  }

  /** Yields the oldest writes, each with one of its keys, until the rest is within the limit. */
  *#excess(): Generator<[GivenUpWrite, string]> {
    let keyCount = this.#keyCount;
    for (const write of this.#oldestFirst) {
      if (keyCount <= KEYS_MAX) return;
      keyCount -= write.keys.length;
      yield [write, write.keys[0]!];
    }
  }

  async #resolveOne(
    write: GivenUpWrite,
    key: string,
    ack: AckLevel | undefined,
    deadline: Deadline,
  ): Promise<void> {
    // If another call fails to resolve the write, this call tries again within its own deadline.
    while (write.resolving !== undefined) await waitForWrite(write.resolving, deadline);
    if (!this.#oldestFirst.has(write)) return;
    const { idempotencyKey } = write;
    const sending = this.#send({ idempotencyKey, key, ack }, deadline).then(() => this.#forget(write));
    write.resolving = Promise.allSettled([sending]).then(() => (write.resolving = undefined));
    await sending;
  }

  #forget(write: GivenUpWrite): void {
    this.#oldestFirst.delete(write);
    this.#givenUpScripts.delete(write);
    this.#givenUp.delete(write.keys, write);
    this.#keyCount -= write.keys.length;
  }
}

/** Returns whether a write may change a selected key, if either side stands for a whole prefix. */
function mayMeet({ keys, anyKeyUnder }: WriteScope, selection: KeySelection): boolean {
  if (!('prefix' in selection)) {
    return anyKeyUnder !== undefined && selection.some((key) => key.startsWith(anyKeyUnder));
  }
  return (anyKeyUnder === undefined ? keys : [anyKeyUnder]).some((key) => key.startsWith(selection.prefix));
}

/** Finds items by key. An item may have many keys, and a key many items. */
class KeyIndex<Item> {
  readonly #items = new Map<string, Set<Item>>();

  get isEmpty(): boolean {
    return this.#items.size === 0;
  }

  hasAny(keys: readonly string[]): boolean {
    return this.#items.size > 0 && keys.some((key) => this.#items.has(key));
  }

  add(keys: readonly string[], item: Item): void {
    for (const key of keys) this.#items.set(key, (this.#items.get(key) ?? new Set<Item>()).add(item));
  }

  delete(keys: readonly string[], item: Item): void {
    for (const key of keys) {
      const items = this.#items.get(key);
      items?.delete(item);
      if (items?.size === 0) this.#items.delete(key);
    }
  }

  /** Returns the items of the selected keys, each with one selected key that it has. */
  find(selection: KeySelection): Map<Item, string> {
    const keys =
      'prefix' in selection
        ? [...this.#items.keys()].filter((key) => key.startsWith(selection.prefix))
        : selection;
    const found = new Map<Item, string>();
    for (const key of keys) this.#items.get(key)?.forEach((item) => found.set(item, key));
    return found;
  }
}
