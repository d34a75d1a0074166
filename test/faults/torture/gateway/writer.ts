/**
 * One client of a gateway. It writes a few times to new strings or members and never touches them again, so that
 * no later write hides one that lands late or twice. A member lies in a collection of this client, or in one that
 * all clients of the round share.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { Caller } from './callers.ts';
import { type Command, DATA_TYPES, type DataType, NO_MEMBER, type Place, STRING } from './data-types.ts';
import { FORMS, type Form } from './forms.ts';
import type { Outcome, Write } from './key-check.ts';
import type { Answer } from './recovery-check.ts';

/** The writers must leave two cores enough room to answer the crowds in time. */
const PAUSE_MS_MAX = 600;
/**
 * From the fault on, a writer that has hung up calls again at once. On a slow machine it sometimes pauses,
 * so that these calls shrink like the others.
 */
const PAUSE_SHARE_PER_DIVISOR = 1 / 8;
const COUNTER_SHARE = 0.3;
const DELETION_SHARE = 0.2;
const OVERWRITE_SHARE = 0.3;
/** This share of the members lies in shared collections. */
const SHARED_SHARE = 0.5;
const SHARED_COLLECTIONS_PER_TYPE = 2;
/** A writer's own collections have few members. With this padding, they get pages with the first or the second. */
const MEMBER_PADDING = '.'.repeat(66);
const PLACES_PER_TURN = Math.max(...FORMS.map(({ keyCount }) => keyCount));

interface Turn {
  readonly type: DataType;
  readonly places: readonly Place[];
}

export interface WriterOptions {
  /** Begins all keys of the round. */
  readonly prefix: string;
  readonly name: string;
  readonly random: SeededRandom;
  readonly loadDivisor: number;
}

/** Names one of the ways in which a round must have written. */
export function variantOf(form: Form, type: DataType): string {
  return `${form.name} on a ${type.name}`;
}

export class Writer {
  readonly writes: Write[] = [];
  readonly answers: Answer[] = [];
  readonly acknowledgedVariants = new Set<string>();
  readonly caller: Caller;
  readonly #prefix: string;
  readonly #name: string;
  readonly #random: SeededRandom;
  readonly #loadDivisor: number;
  #isRetrying = false;

  constructor(caller: Caller, { prefix, name, random, loadDivisor }: WriterOptions) {
    this.caller = caller;
    this.#prefix = prefix;
    this.#name = name;
    this.#random = random;
    this.#loadDivisor = loadDivisor;
  }

  /** Retries begin with the fault. Earlier ones would overload a slow machine while its processes warm up. */
  startRetrying(): void {
    this.#isRetrying = true;
  }

  /** Writes until the signal aborts, and resolves when the last call has ended. */
  async run(signal: AbortSignal): Promise<void> {
    for (let number = 1; !signal.aborted; number += 1) {
      const type = this.#random.pick(DATA_TYPES);
      const places = Array.from({ length: PLACES_PER_TURN }, (_, index) =>
        this.#newPlace(type, `${this.#name}:${number}:${index}`),
      );
      await (type.increment !== undefined && this.#random.chance(COUNTER_SHARE)
        ? this.#increment({ type, places }, type.increment, signal)
        : this.#overwrite({ type, places }, signal));
    }
  }

  #newPlace(type: DataType, id: string): Place {
    if (type === STRING) return { key: `${this.#prefix}:${id}`, member: NO_MEMBER };
    const owner = this.#random.chance(SHARED_SHARE)
      ? `shared${this.#random.below(SHARED_COLLECTIONS_PER_TYPE)}`
      : this.#name;
    return { key: `${this.#prefix}:${owner}:${type.name}`, member: id + MEMBER_PADDING };
  }

  /**
   * A call that got a reply is the last on its counters, so a client that waits for each reply counts at most
   * to 1.
   */
  async #increment(turn: Turn, commandFor: (place: Place) => Command, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      if ((await this.#call(turn, commandFor)) !== 'abandoned') return;
    }
  }

  /** Each write in doubt is followed by an acknowledged one, which it must not overtake. */
  async #overwrite(turn: Turn, signal: AbortSignal): Promise<void> {
    for (let version = 1; !signal.aborted; version += 1) {
      const outcome = await this.#call(turn, (place) =>
        this.#random.chance(DELETION_SHARE) ? turn.type.remove(place) : turn.type.assign(place, version),
      );
      if (outcome === 'refused' && version === 1) return;
      if (outcome === 'acknowledged' && !this.#random.chance(OVERWRITE_SHARE)) return;
    }
  }

  async #call({ type, places }: Turn, commandFor: (place: Place) => Command): Promise<Outcome> {
    const form = this.#random.pick(FORMS);
    const commands = places.slice(0, form.keyCount).map(commandFor);
    const detail = `${form.name}, ${new Date().toISOString()}`;
    const sentMs = performance.now();
    const outcomes = await this.caller.send(form.wrap(commands));
    const last = outcomes.at(-1)!;
    for (const [index, command] of commands.entries()) {
      this.writes.push({ command, outcome: form.isAtomic ? last : outcomes[index]!, detail });
    }
    if (last === 'acknowledged') {
      this.answers.push({ sentMs, answeredMs: performance.now() });
      this.acknowledgedVariants.add(variantOf(form, type));
    }
    const rests =
      last !== 'abandoned' ||
      !this.#isRetrying ||
      this.#random.chance(PAUSE_SHARE_PER_DIVISOR * (this.#loadDivisor - 1));
    if (rests) await sleep(this.#loadDivisor * this.#random.below(PAUSE_MS_MAX));
    return last;
  }
}
