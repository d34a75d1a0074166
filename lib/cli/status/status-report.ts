import { printable } from '../../env/observe/printable.ts';
import type { CommandContext } from '../command-context.ts';
import { remarksOnChecks } from './check-remarks.ts';
import { QUEUE_HEADING, remarksOnQueues, summaryOfQueues } from './queue-table.ts';
import type { NodeAnswer } from './status-survey.ts';
import { STATUS_HEADING, STATUS_SPARE, remarksOn, statusRow } from './status-table.ts';
import type { Terminal } from '../terminal/terminal.ts';

/** Prints the status table and the remarks below it. Rows for nodes that answer late are added later. */
export class StatusReport {
  readonly #terminal: Terminal;
  /**
   * Has an entry for each node whose row has been printed, by URL. The entry is true if the row showed a
   * status, and false if the node had not answered.
   */
  readonly #rows = new Map<string, boolean>();
  readonly #remarks = new Set<string>();

  constructor({ terminal }: CommandContext) {
    this.#terminal = terminal;
  }

  /**
   * Prints the status of the nodes that have answered so far. On a terminal, slow nodes get placeholder rows.
   * Piped output gets no placeholders, because scripts expect exactly one row per node.
   */
  showKnown(answers: readonly NodeAnswer[], slowUrls: readonly string[]): void {
    const placeholders = this.#terminal.isInteractive ? slowUrls.map((url) => ({ url, status: null })) : [];
    this.#showRowsAndRemarks([...answers, ...placeholders], false);
  }

  /**
   * Prints the status rows and warnings that earlier calls have not printed yet.
   * @param isWhole True if every known member of the cluster has an entry in `answers`.
   */
  show(answers: readonly NodeAnswer[], isWhole: boolean): void {
    this.#showRowsAndRemarks(answers, isWhole);
    this.#showQueues(answers);
    const { warnings, assurances, bounds } = remarksOnChecks(answers);
    for (const line of bounds) this.#terminal.note(printable(line));
    for (const line of warnings) this.#terminal.warn(line);
    for (const line of assurances) this.#terminal.success(line);
  }

  /** Piped output has exactly one row for each node, so the queues then go with the remarks. */
  #showQueues(answers: readonly NodeAnswer[]): void {
    const terminal = this.#terminal;
    const { rows, hints } = summaryOfQueues(answers);
    if (rows.length > 0) {
      if (terminal.isInteractive) terminal.table(QUEUE_HEADING, rows);
      else terminal.note(terminal.tableText(QUEUE_HEADING, rows).trimEnd());
    }
    for (const hint of hints) terminal.note(hint);
    for (const remark of remarksOnQueues(answers)) terminal.warn(remark);
  }

  #showRowsAndRemarks(answers: readonly NodeAnswer[], isWhole: boolean): void {
    this.#showRows(answers);
    const remarks = remarksOn(answers, isWhole).filter((remark) => !this.#remarks.has(remark));
    for (const remark of remarks) {
      this.#remarks.add(remark);
      this.#terminal.warn(remark);
    }
  }

  #showRows(answers: readonly NodeAnswer[]): void {
    const terminal = this.#terminal;
    const changed = answers.filter(({ url, status }) => this.#rows.get(url) !== (status !== null));
    if (changed.length === 0) return;
    if (terminal.isInteractive || this.#rows.size === 0) {
      const rows = answers.map((answer) => statusRow(answer, answers));
      terminal.table(STATUS_HEADING, rows, STATUS_SPARE);
    } else {
      terminal.appendRows(changed.map((answer) => statusRow(answer, answers)));
    }
    for (const { url, status } of changed) this.#rows.set(url, status !== null);
  }
}
