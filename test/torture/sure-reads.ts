import type { SeededRandom } from '../support/seeded-random.ts';
import type { Finding } from './history-check.ts';
import type { WriteRecord } from './history.ts';
import { WriteClient } from './write-client.ts';

/** Of each round: with fewer, the nodes were hardly ever in step. */
const SURE_READS_MIN = 200;

/** A node that answers `read=step` has to show what was answered before. */
export class SureReads {
  readonly #random: SeededRandom;
  readonly #clients = new Map<string, WriteClient>();
  #findings: Finding[] = [];
  #count = 0;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  async follow({ key, value }: WriteRecord, urls: readonly string[]): Promise<void> {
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

  judge(round: number): readonly Finding[] {
    const [findings, count] = [this.#findings, this.#count];
    this.#findings = [];
    this.#count = 0;
    if (count < SURE_READS_MIN) {
      throw new Error(
        `round ${round}: ${count} reads were answered by nodes in step, expected ${SURE_READS_MIN}`,
      );
    }
    return findings;
  }
}
