/** Takes a user through one undo: the preview, the question, the undo itself and the way back from it. */
import { AssertionError } from 'node:assert';
import { counted } from '../../base/counted.ts';
import { isShiplogError, messageOf } from '../../base/errors.ts';
import { isResponseLost } from '../../client/admin/lost-response.ts';
import { type UndoRequest, undoLines } from '../../client/admin/past-calls.ts';
import { outcomeUnknown } from '../../client/errors.ts';
import { printable } from '../../env/observe/printable.ts';
import {
  type UndoDone,
  type UndoFailed,
  type UndoReport,
  changedCount,
} from '../../protocol/undo-document.ts';
import type { CommandContext } from '../command-context.ts';
import { connectionOf } from '../connection/node-client.ts';
import { reportedError } from '../connection/reported-error.ts';
import { type ClientFiles, commandLineWithKey, flagsOf } from '../../env/observe/command-line.ts';
import { isConfirmed } from '../terminal/question.ts';
import { undoHint } from './undo-hint.ts';
import {
  SAMPLE_HEADING,
  countLines,
  describeChange,
  describeKeys,
  describeProgress,
  describeTarget,
  sampleRows,
} from './undo-text.ts';

export interface UndoRunOptions extends UndoRequest, ClientFiles {
  readonly url: string | undefined;
  /** If true, the undo runs without a preview and a question. */
  readonly isConfirmed: boolean;
  readonly asJson: boolean;
}

export class UndoRun {
  readonly #context: CommandContext;
  readonly #options: UndoRunOptions;
  /** The node's latest report about the undo itself. It tells the user how to go on after a failure. */
  #report: UndoReport | undefined;

  constructor(context: CommandContext, options: UndoRunOptions) {
    this.#context = context;
    this.#options = options;
  }

  async run(): Promise<void> {
    const { terminal } = this.#context;
    const { isDryRun, asJson } = this.#options;
    if (this.#options.isConfirmed && !isDryRun) return this.#carryOut(this.#options);

    const preview = await this.#follow({ ...this.#options, isDryRun: true });
    if (preview.type === 'failed') throw reportedError(preview, 'Nothing was changed.');
    const total = changedCount(preview.counts);
    if (asJson && (isDryRun || total === 0)) return this.#printJson(preview);
    if (total === 0) return this.#showNothingToDo(preview);
    this.#showPreview(preview);
    if (isDryRun) {
      terminal.note(`Nothing was changed. To do it: ${this.#command(preview.to, preview.until)}`);
    } else if (await isConfirmed(this.#context, `Change ${counted(total, 'key')}?`)) {
      // The preview's positions replace the user's moments. So "5min ago" does not move while the user
      // reads, and a key that was written since the preview stays.
      await this.#carryOut({ ...this.#options, to: preview.to, until: preview.until }, total);
    } else {
      terminal.note('Nothing was changed.');
      this.#context.exitWith('failed');
    }
  }

  async #carryOut(request: UndoRequest, total?: number): Promise<void> {
    const interruption = new AbortController();
    void this.#context.takeSignals().stop.then(() => interruption.abort(new Error('interrupted')));
    let outcome: UndoDone | UndoFailed;
    try {
      outcome = await this.#follow(request, total, interruption.signal);
    } catch (error) {
      if (this.#report === undefined && !isResponseLost(error)) throw error;
      return this.#showUnfinished(interruption.signal.aborted ? 'it was interrupted' : messageOf(error));
    }
    if (outcome.type === 'failed') this.#showUnfinished(outcome.message);
    else if (this.#options.asJson) this.#printJson(outcome);
    else if (changedCount(outcome.counts) === 0) this.#showNothingToDo(outcome);
    else this.#showDone(outcome);
    if (outcome.type === 'done' && total === undefined) this.#showWarnings(outcome);
  }

  /** Sends a request, shows its progress, and returns its last report. */
  async #follow(request: UndoRequest, total?: number, signal?: AbortSignal): Promise<UndoDone | UndoFailed> {
    const activity = this.#context.terminal.activity();
    try {
      for await (const line of undoLines(connectionOf(this.#context, this.#options.url), request, signal)) {
        if (!request.isDryRun) this.#report = line;
        if (line.type !== 'progress') return line;
        activity.show(describeProgress(line, total));
      }
    } catch (error) {
      if (!isShiplogError(error, 'not-archived')) throw error;
      throw reportedError(error, `Nothing was changed. ${this.#historyAdvice}`);
    } finally {
      activity.stop();
    }
    throw new AssertionError({ message: 'the reports of an undo end with `done` or `failed`' });
  }

  #showPreview(preview: UndoDone): void {
    const { terminal } = this.#context;
    terminal.note(
      printable(`This takes ${describeKeys(this.#options.keys)} back to ${describeTarget(preview)}:`),
    );
    this.#showCounts(preview);
    if (!this.#options.asJson) terminal.table(SAMPLE_HEADING, sampleRows(preview.samples));
    this.#showWarnings(preview);
  }

  #showNothingToDo(report: UndoDone): void {
    const { terminal } = this.#context;
    const { keys } = this.#options;
    terminal.note(printable(`Nothing to change for ${describeKeys(keys)} since ${describeTarget(report)}.`));
    this.#showCounts(report);
    const { unchanged } = report.counts;
    const { lastChanges = [] } = report;
    const [newest] = lastChanges;
    if (unchanged > 0) terminal.note(`  ${unchanged} already as they were then`);
    if (newest !== undefined) {
      terminal.note('The last changes there, each with the moment before it:');
      for (const change of lastChanges) terminal.note(printable(describeChange(change)));
      const earlierCount = report.earlierChanges?.count ?? 0;
      if (earlierCount > 0) terminal.note(`  and at least ${earlierCount} before them`);
      terminal.note(`To take the newest back: ${this.#command(newest.positionBefore, newest.position)}`);
    } else if (unchanged === 0) {
      // A repeated undo gets no such advice, because an earlier moment would take back too much.
      terminal.note(`Check the spelling, or give an earlier --to. ${this.#historyAdvice}`);
    }
  }

  #showDone(done: UndoDone): void {
    const { terminal } = this.#context;
    terminal.success(`OK, ${counted(changedCount(done.counts), 'key')} changed`);
    this.#showCounts(done);
    terminal.note(`To take this undo back: ${this.#command(done.positionBefore, done.position)}`);
  }

  /** @throws OutcomeUnknown if the node has sent no report. */
  #showUnfinished(reason: string): void {
    const { terminal } = this.#context;
    const report = this.#report;
    if (report === undefined) {
      throw outcomeUnknown(
        `the undo may have begun, but did not report (${reason}); it is safe to run it again`,
      );
    }
    if (this.#options.asJson) this.#printJson(report, reason);
    terminal.fail(`the undo did not finish: ${reason}`);
    const changed = changedCount(report.counts);
    terminal.note(
      changed === 0
        ? 'It may have changed some keys.'
        : `It has changed at least ${counted(changed, 'key')}.`,
    );
    terminal.note(`To finish it: ${this.#command(report.to, report.until)}`);
    // The undo may have written beyond the position that it reported last.
    terminal.note(`To take it back: ${this.#command(report.positionBefore, undefined)}`);
    terminal.note(
      "END is the position at which it broke off, which the primary's log has, or a time just after.",
    );
    this.#context.exitWith('outcomeUnknown');
  }

  #showCounts(report: UndoReport): void {
    for (const line of countLines(report)) this.#context.terminal.note(line);
  }

  #showWarnings({ warnings = [] }: UndoDone): void {
    for (const warning of warnings) this.#context.terminal.warn(printable(warning));
  }

  #printJson(
    report: UndoReport & Partial<Pick<UndoDone, 'samples' | 'lastChanges' | 'warnings'>>,
    error?: string,
  ): void {
    const { isDryRun, to, toTime, until, positionBefore, position, counts, samples } = report;
    this.#context.terminal.json({
      isDryRun,
      to,
      toTime,
      until,
      positionBefore,
      position,
      counts,
      locksKept: report.locksKept,
      samples,
      lastChanges: report.lastChanges,
      warnings: report.warnings,
      error,
    });
  }

  /** Returns the command for an undo of the same keys on the same node. */
  #command(to: string, until: string | undefined): string {
    return undoHint({ keys: this.#options.keys, to, until }, this.#options);
  }

  get #historyAdvice(): string {
    const { keys } = this.#options;
    const key = 'key' in keys ? keys.key : 'KEY';
    const history = commandLineWithKey(['shiplog', 'history'], key, this.#nodeFlags);
    return printable(`To find the last moment before the mistake: ${history}`);
  }

  get #nodeFlags(): Readonly<Record<string, string | undefined>> {
    return { url: this.#options.url, ...flagsOf(this.#options) };
  }
}
