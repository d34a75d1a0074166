/**
 * Serves blocked commands such as BLPOP directly after the transaction that adds data to their key, as Redis
 * does.
 */
import type { MarkedType } from '../../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import type { View } from '../view/view.ts';

/** What a blocked command waits for. */
export interface Wait {
  /** A changed key triggers a retry if it has this type. If undefined, any change does. */
  readonly type: MarkedType | undefined;
  readonly keys: Argv;
  /**
   * Whether the command is also tried at the start of the batch:
   * - `first`: yes. It has just arrived, and fails if a key has the wrong type.
   * - `again`: only if one of its keys has the right type.
   * - `none`: no.
   */
  readonly attempt: 'first' | 'again' | 'none';
}

export class Waiters {
  readonly #view: View;
  /** The commands that are still blocked, by transaction index, oldest first. */
  readonly #waits = new Map<number, Wait>();
  readonly #tryToServe: (index: number) => boolean;

  /** @param tryToServe runs a blocked command, and returns false if it found no data. */
  constructor(
    view: View,
    transactions: readonly { readonly wait?: Wait | undefined }[],
    tryToServe: (index: number) => boolean,
  ) {
    this.#view = view;
    this.#tryToServe = tryToServe;
    for (const [index, { wait }] of transactions.entries()) {
      if (wait !== undefined) this.#waits.set(index, wait);
    }
    if (this.#waits.size > 0) view.changedKeys = new Set();
  }

  /** Makes the attempts that `Wait.attempt` asks for. Call this before the batch's other transactions. */
  serveDue(): void {
    for (const [index, wait] of this.#waits) {
      const mayFind = wait.attempt === 'again' && wait.keys.some((key) => this.#fits(key, wait));
      if (wait.attempt === 'first' || mayFind) this.#serve(index);
    }
    this.serveChanged();
  }

  /** Retries the commands blocked on changed keys, including keys that a served BLMOVE changes. */
  serveChanged(): void {
    const { changedKeys } = this.#view;
    if (changedKeys === undefined) return;
    for (const key of changedKeys) {
      for (const [index, wait] of this.#waits) {
        if (wait.keys.includes(key) && this.#fits(key, wait)) this.#serve(index);
      }
      changedKeys.delete(key);
    }
  }

  #fits(key: Bytes, { type }: Wait): boolean {
    return type === undefined || this.#view.typeOf(key) === type;
  }

  #serve(index: number): void {
    if (this.#tryToServe(index)) this.#waits.delete(index);
  }
}
