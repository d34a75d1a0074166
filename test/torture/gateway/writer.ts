/**
 * One client of a gateway. It writes a few times to new keys and never touches them again, so that no later
 * write hides one that lands late or twice.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../../support/seeded-random.ts';
import type { Caller } from './callers.ts';
import { FORMS, type Form } from './forms.ts';
import type { Outcome, Write } from './key-check.ts';

const PAUSE_MS_MAX = 200;
const COUNTER_SHARE = 0.3;
const DELETION_SHARE = 0.2;
const OVERWRITE_SHARE = 0.3;

export class Writer {
  readonly writes: Write[] = [];
  readonly acknowledgedForms = new Set<Form>();
  acknowledgedCallCount = 0;
  readonly #caller: Caller;
  readonly #prefix: string;
  readonly #random: SeededRandom;

  constructor(caller: Caller, prefix: string, random: SeededRandom) {
    this.#caller = caller;
    this.#prefix = prefix;
    this.#random = random;
  }

  /** Writes until the signal aborts, and resolves when the last call has ended. */
  async run(signal: AbortSignal): Promise<void> {
    for (let turn = 1; !signal.aborted; turn += 1) {
      const stem = `${this.#prefix}:${turn}`;
      await (this.#random.chance(COUNTER_SHARE)
        ? this.#increment(stem, signal)
        : this.#overwrite(stem, signal));
    }
  }

  /** A call that got a reply is the last on its counters, so a patient client's count is at most 1. */
  async #increment(stem: string, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      if ((await this.#call(stem, (key) => ['INCR', key])) !== 'abandoned') return;
    }
  }

  /** Each write in doubt is followed by an acknowledged one, which it must not overtake. */
  async #overwrite(stem: string, signal: AbortSignal): Promise<void> {
    for (let version = 1; !signal.aborted; version += 1) {
      const outcome = await this.#call(stem, (key) =>
        this.#random.chance(DELETION_SHARE) ? ['DEL', key] : ['SET', key, `v${version}`],
      );
      if (outcome === 'refused' && version === 1) return;
      if (outcome === 'acknowledged' && !this.#random.chance(OVERWRITE_SHARE)) return;
    }
  }

  async #call(stem: string, commandFor: (key: string) => Write['command']): Promise<Outcome> {
    const form = this.#random.pick(FORMS);
    const commands = Array.from({ length: form.keyCount }, (_, index) => commandFor(`${stem}:${index}`));
    const detail = `${form.name}, ${new Date().toISOString()}`;
    const outcomes = await this.#caller.send(form.wrap(commands));
    const last = outcomes.at(-1)!;
    for (const [index, command] of commands.entries()) {
      this.writes.push({ command, outcome: form.isAtomic ? last : outcomes[index]!, detail });
    }
    if (last === 'acknowledged') {
      this.acknowledgedCallCount += 1;
      this.acknowledgedForms.add(form);
    }
    if (last !== 'abandoned') await sleep(this.#random.below(PAUSE_MS_MAX));
    return last;
  }
}
