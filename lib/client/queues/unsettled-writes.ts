/**
 * Keeps a write that the program has given up from overtaking a later write of the same key.
 *
 * An attempt of such a write may still wait in a proxy, a replica or a frozen primary. So the later write first
 * settles it: afterwards, the earlier write has either happened or never will.
 */
import type { AckLevel } from '../../protocol/ack-level.ts';
import type { Settlement } from '../calls/settlement.ts';
import type { Deadline } from '../time/deadline.ts';
import { KeyIndex, type KeySelection } from './key-index.ts';

type SendSettlement = (settlement: Settlement, deadline: Deadline) => Promise<void>;

interface GivenUpWrite {
  readonly idempotencyKey: string;
  readonly keys: readonly string[];
  /** Resolves when the settlement that is under way has ended, with or without success. */
  settling?: Promise<void> | undefined;
}

/** Above this many keys, every new write first settles the oldest writes. That bounds the memory. */
const KEYS_MAX = 50_000;

export class UnsettledWrites {
  readonly #send: SendSettlement;
  readonly #oldestFirst = new Set<GivenUpWrite>();
  readonly #givenUp = new KeyIndex<GivenUpWrite>();
  readonly #running = new KeyIndex<Promise<unknown>>();
  #keyCount = 0;

  constructor(send: SendSettlement) {
    this.#send = send;
  }

  get isEmpty(): boolean {
    return this.#givenUp.isEmpty && this.#running.isEmpty;
  }

  /** Remembers a request that has ended while one of its attempts may still be executed. */
  noteGivenUp(keys: readonly string[], idempotencyKey: string): void {
    if (keys.length === 0) return;
    const write = { idempotencyKey, keys };
    this.#oldestFirst.add(write);
    this.#givenUp.add(keys, write);
    this.#keyCount += keys.length;
  }

  /**
   * Makes later writes of these keys wait until this request has ended. They must not settle it, because that
   * would fail the calls that still await it. An `ordered` client notes each write here. Any other client notes
   * a request only when the program aborts one of the calls in it.
   */
  noteRunning(keys: readonly string[], request: Promise<unknown>): void {
    const ended: Promise<void> = Promise.allSettled([request]).then(() => this.#running.delete(keys, ended));
    this.#running.add(keys, ended);
  }

  /** Returns true if a write of these keys has to call `settle` first. */
  delays(keys: readonly string[]): boolean {
    return this.#keyCount > KEYS_MAX || this.#running.hasAny(keys) || this.#givenUp.hasAny(keys);
  }

  /** Resolves when no write of these keys that has been given up so far can happen any more. */
  async settle(keys: KeySelection, ack: AckLevel | undefined, deadline: Deadline): Promise<void> {
    // The lookup happens once, so a request waits only for older requests, and never for itself.
    const running = this.#running.find(keys);
    if (running.size > 0) await waitFor(Promise.all(running.keys()), deadline);
    const due = new Map([...this.#excess(), ...this.#givenUp.find(keys)]);
    // All settlements have to end before a failure is reported, because the caller then stops the deadline.
    const settlements = Array.from(due, ([write, key]) => this.#settleOne(write, key, ack, deadline));
    await Promise.allSettled(settlements);
    await Promise.all(settlements);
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

  async #settleOne(
    write: GivenUpWrite,
    key: string,
    ack: AckLevel | undefined,
    deadline: Deadline,
  ): Promise<void> {
    // If another call's settlement fails, this call tries again within its own deadline.
    while (write.settling !== undefined) await waitFor(write.settling, deadline);
    if (!this.#oldestFirst.has(write)) return;
    const { idempotencyKey } = write;
    const sending = this.#send({ idempotencyKey, key, ack }, deadline).then(() => this.#forget(write));
    write.settling = Promise.allSettled([sending]).then(() => (write.settling = undefined));
    await sending;
  }

  #forget(write: GivenUpWrite): void {
    this.#oldestFirst.delete(write);
    this.#givenUp.delete(write.keys, write);
    this.#keyCount -= write.keys.length;
  }
}

/** Waits for a promise that never rejects, and fails if the deadline ends first. */
async function waitFor(ended: Promise<unknown>, deadline: Deadline): Promise<void> {
  if (!deadline.isOver) {
    await new Promise<void>((resolve) => {
      const removeListener = deadline.onEnd(resolve);
      void ended.then(removeListener).then(resolve);
    });
  }
  if (deadline.isOver) {
    throw deadline.errorOf(`the call was not sent: it waited ${deadline.timeoutMs} ms for an earlier write`);
  }
}
