/**
 * What a node makes of a disk that fails it. Two things are right: it ends by itself with an exit code that
 * docs/reference/exit-codes.md gives for that and says why, or it goes on.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import type { NodeProcess } from '../../../support/node-process.ts';
import type { Load } from '../clients/load.ts';

/** With fewer than that it may only have finished what was under way. */
const ACKNOWLEDGED_MORE = 50;
const TIMEOUT_MS = 20_000;
const POLL_INTERVAL_MS = 10;
const LOG_SHOWN = 2_000;

export type Aftermath = 'goes on' | `exit code ${number}`;

export interface ExpectedEnd {
  readonly exitCodes: readonly number[];
  /** What its log has to name. */
  readonly reason: RegExp;
}

/**
 * Of a node under load.
 * @throws Error when it does neither.
 */
export async function aftermathOf(node: NodeProcess, load: Load, expected: ExpectedEnd): Promise<Aftermath> {
  const enough = load.counts.ok + ACKNOWLEDGED_MORE;
  return settled(node, expected, async () => load.counts.ok >= enough && (await node.isHealthy()));
}

/**
 * Of a node that can't go on.
 * @throws Error when it does not end.
 */
export async function endOf(node: NodeProcess, expected: ExpectedEnd): Promise<Aftermath> {
  return settled(node, expected, async () => false);
}

/**
 * Of a node that is starting.
 * @throws Error when it does neither.
 */
export async function startOf(node: NodeProcess, expected: ExpectedEnd): Promise<Aftermath> {
  return settled(node, expected, () => node.isHealthy());
}

async function settled(
  node: NodeProcess,
  { exitCodes, reason }: ExpectedEnd,
  goesOn: () => Promise<boolean>,
): Promise<Aftermath> {
  const deadlineMs = performance.now() + TIMEOUT_MS;
  while (node.isRunning) {
    if (await goesOn()) return 'goes on';
    if (performance.now() > deadlineMs) {
      throw new Error(
        `the node neither ended nor went on within ${TIMEOUT_MS} ms; it said\n${node.stderr.slice(-LOG_SHOWN)}`,
      );
    }
    await sleep(POLL_INTERVAL_MS);
  }
  const code = await node.ended(0);
  if (typeof code === 'number' && exitCodes.includes(code) && reason.test(node.stderr)) {
    return `exit code ${code}`;
  }
  throw new Error(
    `the node ended with ${code}, expected exit code ${exitCodes.join(' or ')} and ${reason} in its ` +
      `log; it said\n${node.stderr.slice(-LOG_SHOWN)}`,
  );
}

/** How often each of them came about, for the notes of a row. */
export class Tally {
  readonly #counts = new Map<string, number>();

  get total(): number {
    return [...this.#counts.values()].reduce((sum, count) => sum + count, 0);
  }

  countOf(what: string): number {
    return this.#counts.get(what) ?? 0;
  }

  add(what: string): void {
    this.#counts.set(what, this.countOf(what) + 1);
  }

  get text(): string {
    return [...this.#counts].map(([what, count]) => `${what}: ${count}`).join(', ');
  }
}
