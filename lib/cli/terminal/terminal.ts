/**
 * Handles the output of commands. Results go to standard output, as tables for people or as tab-separated
 * lines or JSON for programs. Success messages, progress and errors go to standard error.
 */
import type { Writable } from 'node:stream';
import type { SingleBar } from 'cli-progress';
import type { Clock } from '../../env/time/clock.ts';
import { type Colors, colorsFor } from '../../env/observe/colors.ts';
import { PRIORITY_PREFIXES, isJournal } from '../../env/observe/journal.ts';
import { printable } from '../../env/observe/printable.ts';
import { ActivityLine } from './activity-line.ts';
import { newBar } from './drawing.ts';
import { fittedTable } from './fitted-table.ts';
import { printableJson } from './printable-json.ts';
import { StepBar } from './step-bar.ts';
import { truncated } from './text-width.ts';
import { wrapLines, wrapParagraphs } from './word-wrap.ts';
import { readableBytes, readableDuration } from '../../base/readable-units.ts';

export interface TerminalOptions {
  /** Standard output. Its `rows` and `columns` are 0 if the terminal does not report its size. */
  readonly stdout: Writable & { readonly isTTY?: boolean; readonly rows?: number; readonly columns?: number };
  readonly stderr: Writable & { readonly isTTY?: boolean; readonly columns?: number };
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly clock: Clock;
}

/** A progress bar appears only after this delay, so that quick work shows none. */
const BAR_AFTER_MS = 1_000;

export class Terminal {
  /** True if standard output is a terminal. */
  readonly isInteractive: boolean;
  /** True if standard output is a terminal that supports cursor movement. */
  readonly canRepaint: boolean;
  /** Resolves when the reader closes standard output, as in `shiplog status --watch | head`. */
  readonly outputClosed: Promise<void>;
  /** The colour functions for text that goes to standard error. */
  readonly colors: Colors;
  readonly #resultColors: Colors;
  readonly #options: TerminalOptions;

  constructor(options: TerminalOptions) {
    this.#options = options;
    this.isInteractive = options.stdout.isTTY === true;
    this.canRepaint = this.isInteractive && options.environment['TERM'] !== 'dumb';
    this.outputClosed = new Promise((resolve) => options.stdout.once('error', () => resolve()));
    this.colors = colorsFor(options.stderr, options.environment);
    this.#resultColors = colorsFor(options.stdout, options.environment);
  }

  /** Writes text or bytes to standard output unchanged. */
  write(content: string | Uint8Array): void {
    this.#options.stdout.write(content);
  }

  /** Prints a result that is running text, such as help. On a terminal it wraps between words. */
  prose(text: string): void {
    const { columns = 0 } = this.#options.stdout;
    this.write(this.isInteractive && columns > 0 ? wrapParagraphs(text, columns) : text);
  }

  /** Prints a result as one JSON document and a newline. */
  json(value: unknown): void {
    this.write(`${printableJson(value, this.isInteractive ? 2 : 0)}\n`);
  }

  /** Prints a table. If the output is not a terminal, the heading and the rows are tab-separated lines. */
  table(heading: readonly string[], rows: readonly (readonly string[])[], spare?: readonly string[]): void {
    this.write(this.tableText(heading, rows, spare));
  }

  /** Prints more tab-separated rows. Use it after `table`, when the output is not a terminal. */
  appendRows(rows: readonly (readonly string[])[]): void {
    this.write(rows.map((row) => `${row.map(printable).join('\t')}\n`).join(''));
  }

  /**
   * Returns the text that `table` prints.
   * @param spare The columns to drop on a narrow terminal, least important first.
   */
  tableText(
    heading: readonly string[],
    rows: readonly (readonly string[])[],
    spare: readonly string[] = [],
  ): string {
    const plainRows = rows.map((row) => row.map(printable));
    if (!this.isInteractive) return [heading, ...plainRows].map((row) => `${row.join('\t')}\n`).join('');
    return `${fittedTable(heading, plainRows, { width: this.#width, spare, emphasize: this.#resultColors.bold })}\n`;
  }

  /** Truncates a line to the terminal's width. */
  fitted(line: string): string {
    return this.isInteractive ? truncated(line, this.#width) : line;
  }

  get #width(): number {
    return this.#options.stdout.columns || COLUMNS_DEFAULT;
  }

  /** Returns a screen on standard output that can be repainted in place. */
  screen(): Screen {
    return new Screen(this.#options.stdout);
  }

  success(text: string): void {
    this.note(`${this.colors.green('✓')} ${printable(text)}`);
  }

  warn(text: string): void {
    this.note(this.priorityPrefix('warn') + this.colors.yellow(printable(text)));
  }

  /** Prints an error with a prefix on each line, and escapes its control characters. */
  fail(message: string): void {
    for (const line of message.split('\n')) {
      this.note(`${this.priorityPrefix('error')}${this.colors.red('shiplog:')} ${printable(line)}`);
    }
  }

  /** Returns the prefix that gives a line its priority. It is empty unless standard error is systemd's journal. */
  priorityPrefix(level: 'warn' | 'error'): string {
    const { stderr, environment } = this.#options;
    return isJournal(stderr, environment) ? PRIORITY_PREFIXES[level] : '';
  }

  /** Prints a message for people. On a terminal it wraps between words; elsewhere its lines stay whole. */
  note(text: string): void {
    const { stderr } = this.#options;
    const { isTTY = false, columns = 0 } = stderr;
    stderr.write(`${isTTY && columns > 0 ? wrapLines(text, columns) : text}\n`);
  }

  /** Returns a temporary line for the progress of work whose total is not known. */
  activity(): ActivityLine {
    return new ActivityLine(this.#options.stderr);
  }

  /** Returns a progress bar for named steps. Without a terminal it prints one line per step. */
  steps(label: string): StepBar {
    return new StepBar(label, this.#options.stderr);
  }

  /**
   * Returns a progress bar. `sizeOf` formats the total amount of work, by default as bytes. The bar appears
   * only on a terminal, and only if the work takes a while.
   */
  progress(label: string, sizeOf: (total: number) => string = readableBytes): ProgressBar {
    return new ProgressBar(label, sizeOf, this.#options.stderr, this.#options.clock);
  }
}

export class ProgressBar {
  readonly #label: string;
  readonly #sizeOf: (total: number) => string;
  readonly #stream: TerminalOptions['stderr'];
  readonly #clock: Clock;
  readonly #beganMs: number;
  #bar: SingleBar | undefined;

  constructor(
    label: string,
    sizeOf: (total: number) => string,
    stream: TerminalOptions['stderr'],
    clock: Clock,
  ) {
    this.#label = label;
    this.#sizeOf = sizeOf;
    this.#stream = stream;
    this.#clock = clock;
    this.#beganMs = clock.monotonicMs();
  }

  show(done: number, total: number): void {
    const elapsedMs = this.#clock.monotonicMs() - this.#beganMs;
    if (this.#stream.isTTY !== true || elapsedMs < BAR_AFTER_MS) return;
    // The library's own estimate is garbled text while its last few updates show no progress.
    const leftS = Math.max(1, Math.ceil((elapsedMs * (total - done)) / done / 1_000));
    const left = done === 0 ? '' : `, ${readableDuration(1_000 * leftS)} to go`;
    if (this.#bar === undefined) {
      this.#bar = newBar(this.#stream, `${this.#label} {bar} {percentage}% of {size}{left}`);
      this.#bar.start(total, done, { size: this.#sizeOf(total), left });
    }
    this.#bar.update(done, { left });
  }

  /** Makes room for a message. The next `show` draws the bar again. */
  pause(): void {
    this.stop();
    this.#bar = undefined;
  }

  stop(): void {
    this.#bar?.stop();
  }
}

const CLEAR_SCREEN = '\u001b[2J';
const HOME = '\u001b[H';
const CLEAR_LINE_END = '\u001b[K';
const CLEAR_BELOW = '\u001b[J';
const HIDE_CURSOR = '\u001b[?25l';
const SHOW_CURSOR = '\u001b[?25h';
/** This sequence turns off line wrapping, so that a long line does not push other lines off the screen. */
const NO_WRAP = '\u001b[?7l';
const WRAP = '\u001b[?7h';
const ROWS_DEFAULT = 24;
const COLUMNS_DEFAULT = 80;

/**
 * Repaints the terminal in place. To avoid flicker, it overwrites each line instead of clearing the screen
 * first.
 */
export class Screen {
  readonly #stream: TerminalOptions['stdout'];
  #hasPainted = false;

  constructor(stream: TerminalOptions['stdout']) {
    this.#stream = stream;
  }

  get rows(): number {
    return this.#stream.rows || ROWS_DEFAULT;
  }

  paint(text: string): void {
    const lines = text.trimEnd().split('\n');
    // Reserve one row for the cursor. If the text scrolled, it could not be repainted in place.
    const rowsMax = Math.max(2, this.rows - 1);
    const shown =
      lines.length <= rowsMax
        ? lines
        : [...lines.slice(0, rowsMax - 1), `… and ${lines.length - rowsMax + 1} more lines`];
    const start = this.#hasPainted ? HOME : HIDE_CURSOR + NO_WRAP + CLEAR_SCREEN + HOME;
    this.#hasPainted = true;
    this.#stream.write(`${start}${shown.map((line) => `${line}${CLEAR_LINE_END}\n`).join('')}${CLEAR_BELOW}`);
  }

  /** Restores the terminal's settings and leaves the last text on the screen. */
  end(): void {
    if (this.#hasPainted) this.#stream.write(WRAP + SHOW_CURSOR);
  }
}
