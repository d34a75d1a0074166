/**
 * Shows the progress of a few named steps: as a temporary bar on a terminal, and elsewhere as one line per
 * step.
 */
import type { Writable } from 'node:stream';
import type { SingleBar } from 'cli-progress';
import { printable } from '../../env/observe/printable.ts';
import { newBar } from './drawing.ts';

export class StepBar {
  readonly #label: string;
  readonly #stream: Writable & { readonly isTTY?: boolean };
  #bar: SingleBar | undefined;

  constructor(label: string, stream: Writable & { readonly isTTY?: boolean }) {
    this.#label = label;
    this.#stream = stream;
  }

  /** Shows that a step begins. Steps are numbered from 1. */
  show(step: number, stepCount: number, message: string): void {
    const text = printable(message);
    if (this.#stream.isTTY !== true) {
      this.#stream.write(`${step} of ${stepCount}: ${text}\n`);
      return;
    }
    // The bar counts only finished steps, so that it is not full while a slow last step runs.
    const done = Math.min(step - 1, stepCount);
    if (this.#bar === undefined) {
      this.#bar = newBar(this.#stream, `${this.#label} {bar} {value} of {total}  {text}`);
      this.#bar.start(stepCount, done, { text });
    }
    this.#bar.update(done, { text });
  }

  stop(): void {
    this.#bar?.stop();
    this.#bar = undefined;
  }
}
