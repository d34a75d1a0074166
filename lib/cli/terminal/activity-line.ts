import type { Writable } from 'node:stream';
import { printable } from '../../env/observe/printable.ts';
import { truncated } from './text-width.ts';

const CLEAR_LINE = '\r\u001b[K';

/** Shows the progress of work whose total is not known, in one temporary line. It appears only on a terminal. */
export class ActivityLine {
  readonly #stream: Writable & { readonly isTTY?: boolean; readonly columns?: number };
  #isShown = false;

  constructor(stream: Writable & { readonly isTTY?: boolean; readonly columns?: number }) {
    this.#stream = stream;
  }

  get isVisible(): boolean {
    return this.#stream.isTTY === true;
  }

  show(text: string): void {
    if (!this.isVisible) return;
    // A line that wraps could not be replaced.
    const width = (this.#stream.columns || Infinity) - 1;
    this.#stream.write(`${CLEAR_LINE}${truncated(printable(text), width)}`);
    this.#isShown = true;
  }

  stop(): void {
    if (this.#isShown) this.#stream.write(CLEAR_LINE);
    this.#isShown = false;
  }
}
