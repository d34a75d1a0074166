/**
 * `shiplog status --watch` repeats the status until the user stops it. On a terminal it repaints the screen
 * and charts each replica's lag. Elsewhere it appends lines with timestamps.
 */
import { unlessAborted } from '../../base/async/unless-aborted.ts';
import { sleep } from '../../env/time/clock.ts';
import { printable } from '../../env/observe/printable.ts';
import type { CommandContext } from '../command-context.ts';
import { sparkline } from '../terminal/sparkline.ts';
import { remarksOnChecks } from './check-remarks.ts';
import { QUEUE_HEADING, remarksOnQueues, summaryOfQueues } from './queue-table.ts';
import type { NodeAnswer, StatusSurvey } from './status-survey.ts';
import { STATUS_HEADING, STATUS_SPARE, remarksOn, statusRow } from './status-table.ts';
import { readableDuration } from '../../base/readable-units.ts';
import { printableJson } from '../terminal/printable-json.ts';

export interface LiveStatusOptions {
  readonly survey: StatusSurvey;
  readonly intervalMs: number;
  readonly isWhole: boolean;
  readonly asJson: boolean;
}

/** The chart keeps this many lag samples for each node. */
const SAMPLES_MAX = 20;
/**
 * The lag chart's vertical axis reaches at least this value, so that a lag of a few milliseconds does not
 * fill the chart. It equals the interval between replication heartbeats.
 */
const LAG_CEILING_MS = 1_000;
const LAG_COLUMN = STATUS_HEADING.indexOf('lag');

export class LiveStatus {
  readonly #context: CommandContext;
  readonly #options: LiveStatusOptions;
  /** The recent lag samples of each displayed node, by URL. */
  #lagsMs = new Map<string, readonly (number | null)[]>();
  #lastRemarks = '';
  #hasHeading = false;

  constructor(context: CommandContext, options: LiveStatusOptions) {
    this.#context = context;
    this.#options = options;
  }

  /** Shows the status repeatedly, and resolves at Ctrl-C or when standard output is closed. */
  async run(): Promise<void> {
    const { terminal, environment } = this.#context;
    const end = new AbortController();
    void Promise.race([this.#context.takeSignals().stop, terminal.outputClosed]).then(() => end.abort());
    const screen = terminal.canRepaint && !this.#options.asJson ? terminal.screen() : undefined;
    for (;;) {
      const answers = await unlessAborted(this.#options.survey.ask(), end.signal);
      if (answers === undefined || end.signal.aborted) break;
      this.#remember(answers);
      if (this.#options.asJson) this.#printJson(answers);
      else if (screen === undefined) this.#printLines(answers);
      else screen.paint(this.#picture(answers));
      await sleep(environment.clock, this.#options.intervalMs, end.signal).catch(() => {});
      if (end.signal.aborted) break;
    }
    screen?.end();
  }

  #remember(answers: readonly NodeAnswer[]): void {
    this.#lagsMs = new Map(
      answers.map(({ url, status }) => {
        const lagMs = status?.upstream?.connected === true ? status.upstream.lagMs : null;
        return [url, [...(this.#lagsMs.get(url) ?? []), lagMs].slice(-SAMPLES_MAX)] as const;
      }),
    );
  }

  #picture(answers: readonly NodeAnswer[]): string {
    const { terminal } = this.#context;
    const table = terminal.tableText(
      STATUS_HEADING.toSpliced(LAG_COLUMN + 1, 0, 'lag over time'),
      answers.map((answer) =>
        statusRow(answer, answers).toSpliced(LAG_COLUMN + 1, 0, this.#lagOverTime(answer)),
      ),
      [...STATUS_SPARE, 'role'],
    );
    const { warnings, assurances, bounds } = remarksOnChecks(answers);
    const remarks = [
      ...remarksOn(answers, this.#options.isWhole),
      ...remarksOnQueues(answers),
      ...bounds,
      ...warnings,
      ...assurances,
    ].map(printable);
    const { rows } = summaryOfQueues(answers);
    return [
      `${this.#time()}, every ${readableDuration(this.#options.intervalMs)}; Ctrl-C ends`,
      table.trimEnd(),
      ...(rows.length > 0 ? [terminal.tableText(QUEUE_HEADING, rows).trimEnd()] : []),
      ...remarks,
    ].join('\n');
  }

  #lagOverTime({ url, status }: NodeAnswer): string {
    const lagsMs = this.#lagsMs.get(url) ?? [];
    const known = lagsMs.filter((lag) => lag !== null);
    // A primary has no lag, so it gets no chart. But a newly promoted primary keeps its chart until the
    // samples from its time as a replica have scrolled out.
    if (known.length === 0 && status !== null && status.upstream === null) return '';
    const worst = known.length === 0 ? '' : ` max ${readableDuration(Math.max(...known))}`;
    return `${sparkline(lagsMs, LAG_CEILING_MS)}${worst}`;
  }

  #printLines(answers: readonly NodeAnswer[]): void {
    const { terminal } = this.#context;
    const time = this.#time();
    // Print one tab-separated line per node, starting with the time. Each refresh can then just add lines,
    // which a drawn table would not allow.
    const lines = answers.map((answer) => [time, ...statusRow(answer, answers)]);
    const heading = this.#hasHeading ? [] : [['time', ...STATUS_HEADING]];
    this.#hasHeading = true;
    terminal.write([...heading, ...lines].map((row) => `${row.map(printable).join('\t')}\n`).join(''));
    // The archive's summary is left out: it changes with every refresh, and would repeat all remarks.
    const { warnings, assurances } = remarksOnChecks(answers, ['failover']);
    const remarks = [
      ...remarksOn(answers, this.#options.isWhole),
      ...remarksOnQueues(answers),
      ...warnings,
      ...assurances,
    ];
    // Print the remarks only if they have changed since the last refresh.
    if (remarks.join('\n') !== this.#lastRemarks) for (const remark of remarks) terminal.warn(remark);
    this.#lastRemarks = remarks.join('\n');
  }

  #printJson(nodes: readonly NodeAnswer[]): void {
    this.#context.terminal.write(`${printableJson({ time: this.#time(), nodes })}\n`);
  }

  #time(): string {
    return new Date(this.#context.environment.clock.wallMs()).toISOString();
  }
}
