import type { Finding } from '../../checks/history-check.ts';
import { OPERATOR_COMMANDS, type OperatorCommand } from '../operator/commands.ts';

/** A run proves nothing unless each of these has happened. */
const EVENTS = {
  changes: 'changes of ledgers',
  reads: 'reads of ledgers',
  moves: 'RENAME or COPY',
  busyUndos: 'undos that changed busy ledgers',
  exactUndos: 'undos that gave exactly the old members',
  sweptUndos: 'of them after the sweeper',
  flushes: 'FLUSHDB that removed ledgers',
  rangeDeletes: 'range deletes that did',
  evictions: 'ledgers found evicted',
  audits: 'listings without a missing page',
  entryReads: 'judged reads of entries',
  locks: 'locks granted',
  trims: 'removals at a full quota',
  patientQueues: 'queues with patient consumers',
  impatientQueues: 'with impatient ones',
  crashingQueues: 'with crashing ones',
  claimedStreams: 'streams with claimed entries',
  largeScripts: 'large scripts',
  leftScripts: 'whose client disconnected',
  killedScripts: 'whose gateway was killed',
  messages: 'reads after a message',
  trackedCopies: 'tracked copies that lasted a second',
  reloads: 'reloads',
  ...Object.fromEntries(OPERATOR_COMMANDS.map((command) => [command, `× shiplog ${command}`])),
} as const;

export type Event = keyof typeof EVENTS | OperatorCommand;

/** Collects what the work beside the writers has done and found. */
export class Tally {
  readonly notes: string[] = [];
  readonly #counts = new Map<string, number>();
  readonly #findings = new Map<string, Finding>();

  get findings(): readonly Finding[] {
    return [...this.#findings.values()];
  }

  /** Describes the events that have never happened. */
  get lacking(): readonly string[] {
    return Object.entries(EVENTS).flatMap(([event, text]) => (this.#counts.has(event) ? [] : [text]));
  }

  get summary(): string {
    return Object.entries(EVENTS)
      .map(([event, text]) => `${this.#counts.get(event) ?? 0} ${text}`)
      .join(', ');
  }

  count(event: Event): void {
    this.#counts.set(event, (this.#counts.get(event) ?? 0) + 1);
  }

  /** Keeps the first finding of each kind for a key, because a damaged ledger fails every later read. */
  report(finding: Finding | undefined): void {
    if (finding === undefined) return;
    const id = `${finding.kind} ${finding.key}`;
    if (this.#findings.has(id)) return;
    this.#findings.set(id, { ...finding, detail: `${finding.detail} (${new Date().toISOString()})` });
  }
}
