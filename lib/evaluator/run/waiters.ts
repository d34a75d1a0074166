/** Serves blocked commands directly after the transaction that fills their key, as Redis does. */
import type { MarkedType } from '../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Words } from '../resp/words.ts';
import type { View } from '../view/view.ts';

/** Marks a transaction that holds one blocked command. It runs only when one of its keys may have something for it. */
export interface Wait {
  /** The command waits for a member of this type in one of these keys. Without a type, any change concerns it. */
  readonly type: MarkedType | undefined;
  readonly keys: Words;
  /**
   * Says whether the command looks at its keys before any transaction has changed them. Only its first look fails
   * at a key of another type.
   */
  readonly look: 'first' | 'again' | 'none';
}

export class Waiters {
  readonly #view: View;
  /** The waits that have no reply yet, by the indexes of their transactions. The oldest comes first. */
  readonly #waits = new Map<number, Wait>();
  readonly #tryToServe: (index: number) => boolean;

  /** @param tryToServe runs a waiting transaction, and returns false if its reply is nil. */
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

  /** Serves the waiters that have to look at the rows as they were read. */
  serveDue(): void {
    for (const [index, wait] of this.#waits) {
      const mayFind = wait.look === 'again' && wait.keys.some((key) => this.#fits(key, wait));
      if (wait.look === 'first' || mayFind) this.#serve(index);
    }
    this.serveChanged();
  }

  /** Serves the waiters of the keys that have changed, and then those of the keys that their moves fill. */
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
