/** Shows a progress bar during a benchmark run, but only if the output stream is a terminal. */
import type { Writable } from 'node:stream';
import type { SingleBar } from 'cli-progress';
import type { LoadProgress } from '../../tools/load-generator/load-generator.ts';
import { wholeNumber } from './bench-report.ts';
import { newBar } from '../terminal/drawing.ts';

const INTERVAL_MS = 200;
/** The resolution of the progress bar: a complete run counts as this many steps. */
const STEPS = 1_000;

export class LoadBar {
  readonly #label: string;
  readonly #stream: Writable & { readonly isTTY?: boolean };
  #bar: SingleBar | undefined;
  #timer: NodeJS.Timeout | undefined;
  #before: LoadProgress | undefined;

  constructor(label: string, stream: Writable & { readonly isTTY?: boolean }) {
    this.#label = label;
    this.#stream = stream;
  }

  start(read: () => LoadProgress): void {
    if (this.#stream.isTTY !== true) return;
    this.#bar = newBar(this.#stream, `${this.#label} {bar} {percentage}%  {rate}/s{failed}`);
    this.#bar.start(STEPS, 0, { rate: 0, failed: '' });
    this.#timer = setInterval(() => this.#show(read()), INTERVAL_MS);
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#bar?.stop();
  }

  #show(now: LoadProgress): void {
    const { answered, elapsedMs } = this.#before ?? { answered: 0, elapsedMs: 0 };
    this.#before = now;
    const passedMs = now.elapsedMs - elapsedMs;
    const rate = passedMs > 0 ? (1_000 * (now.answered - answered)) / passedMs : 0;
    this.#bar!.update(Math.floor(now.fraction * STEPS), {
      rate: wholeNumber(rate),
      failed: now.failed === 0 ? '' : `, ${wholeNumber(now.failed)} failed`,
    });
  }
}
