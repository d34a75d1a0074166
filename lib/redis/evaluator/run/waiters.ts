/**
 * Serves blocked commands such as BLPOP directly after the transaction that adds data to their key, as Redis
 * does.
 */
import type { MarkedType } from '../../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import type { View } from '../view/view.ts';

/**
 * Describes what a blocked command waits for. The command is retried only when one of its keys may have data.
 */
export interface Wait {
  /**
   * The command is retried when one of `keys` changes and has this type. If undefined, any change triggers a
   * retry.
   */
  readonly type: MarkedType | undefined;
  readonly keys: Argv;
  /**
   * A blocked command, such as BLPOP, is evaluated in a batch with other commands. It is retried when one of
   * them changes its keys. This field says whether it is also tried at the start of the batch:
   * - `first`: yes. The command has just arrived, and fails with WRONGTYPE if a key has the wrong type.
   * - `again`: only if one of its keys has the right type (a list for BLPOP). Otherwise it keeps waiting.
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

  /**
   * Tries the blocked commands, such as BRPOP, for which an element may be there already: those that have
   * just arrived, and those marked for a retry (`again`). Call this before running the batch's other
   * transactions.
   */
  serveDue(): void {
    for (const [index, wait] of this.#waits) {
      const mayFind = wait.attempt === 'again' && wait.keys.some((key) => this.#fits(key, wait));
      if (wait.attempt === 'first' || mayFind) this.#serve(index);
    }
    this.serveChanged();
  }

  /**
   * Retries the commands that are blocked on changed keys. If a served BLMOVE pushes to another key, the
   * commands blocked on that key are retried too.
   */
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
