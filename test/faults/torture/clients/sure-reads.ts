import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { Finding } from '../checks/history-check.ts';
import type { MutationRecord } from '../../histories/history-record.ts';
import { WriteClient } from './write-client.ts';

/** Of each round: with fewer, the nodes were hardly ever in step. */
const SURE_READS_MIN = 200;
const TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 25;

/** A node that answers `read=step` has to show what was answered before. */
export class SureReads {
  readonly #random: SeededRandom;
  readonly #clients = new Map<string, WriteClient>();
  readonly #findings: Finding[] = [];
  #count = 0;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  async follow({ key, value }: MutationRecord, urls: readonly string[]): Promise<void> {
    // Others write the shared ones meanwhile.
    if (key.startsWith('shared-')) return;
    const url = this.#random.pick(urls);
    const client = this.#clients.get(url) ?? new WriteClient(url, 8);
    this.#clients.set(url, client);
    const { status, value: found } = await client.readInStep(key);
    if (status !== 200 && status !== 404) return;
    this.#count += 1;
    if (found !== value) {
      this.#findings.push({
        kind: 'stale',
        key,
        detail: `${url} is in step, and answers ${status}, though the write was answered`,
      });
    }
  }

  /**
   * Resolves when nodes in step have answered enough reads in this round. On a busy machine they are in step
   * less often.
   * @throws Error when that takes too long.
   */
  async untilEnough(): Promise<void> {
    const deadlineMs = performance.now() + TIMEOUT_MS;
    while (this.#count < SURE_READS_MIN) {
      if (performance.now() > deadlineMs) {
        throw new Error(`${this.#count} reads were answered by nodes in step, expected ${SURE_READS_MIN}`);
      }
      await sleep(POLL_INTERVAL_MS);
    }
  }

  /** Returns the findings of the round. */
  endRound(): readonly Finding[] {
    this.#count = 0;
    return this.#findings.splice(0);
  }
}
