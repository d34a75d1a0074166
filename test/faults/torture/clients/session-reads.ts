import { isAnsweredRead } from '../../histories/mutation.ts';
import type { MutationRecord, ReadOutcome, ReadRecord } from '../../histories/history-record.ts';
import { requireSuccess } from '../../histories/success.ts';
import type { SeededRandom } from '../../../support/seeded-random.ts';
import { type Finding, checkSessionRead } from '../checks/history-check.ts';
import type { History } from './history.ts';
import { WriteClient } from './write-client.ts';

const READ_SHARE = 0.5;
const CONNECTIONS_PER_NODE = 32;
/** Status 0 stands for no answer. Any status that is missing here makes the read `failed`. */
const OUTCOMES: Readonly<Record<number, ReadOutcome>> = {
  0: 'unknown',
  200: 'ok',
  404: 'not-found',
  410: 'position-lost',
  503: 'not-reached',
  504: 'unknown',
};

/** Writers read some of their own writes back, on any node, and pass the write's position as `min`. */
export class SessionReads {
  readonly #random: SeededRandom;
  readonly #readers: readonly { readonly url: string; readonly client: WriteClient }[];
  readonly #unjudged: ReadRecord[] = [];
  #count = 0;
  #answeredCount = 0;

  constructor(urls: readonly string[], random: SeededRandom) {
    this.#random = random;
    this.#readers = urls.map((url) => ({ url, client: new WriteClient(url, CONNECTIONS_PER_NODE) }));
  }

  get note(): string {
    return `reads with min: ${this.#answeredCount} answered, ${this.#count - this.#answeredCount} not in time`;
  }

  async follow({ clientId, key, position: minPosition }: MutationRecord, history: History): Promise<void> {
    if (minPosition === null || !this.#random.chance(READ_SHARE)) return;
    const { url, client } = this.#random.pick(this.#readers);
    const invokedAt = performance.now();
    const { status, value, position } = await client.readAtLeast(key, minPosition);
    this.#unjudged.push({
      id: history.nextId(),
      kind: 'read',
      clientId,
      nodeId: url,
      key,
      value,
      invokedAt,
      endedAt: performance.now(),
      outcome: OUTCOMES[status] ?? 'failed',
      role: null,
      minPosition,
      position: null,
      keyPosition: position,
    });
  }

  /**
   * Judges the reads since the last call. All writes must have ended.
   * @throws Error if it finds nothing, but too few reads were answered.
   */
  judge(history: History): readonly Finding[] {
    const reads = this.#unjudged.splice(0);
    this.#count += reads.length;
    this.#answeredCount += reads.filter(isAnsweredRead).length;
    const findings = reads.flatMap((read) => checkSessionRead(read, history.writesOf(read.key)) ?? []);
    if (findings.length === 0) requireSuccess('reads with min', reads);
    return findings;
  }

  close(): void {
    for (const { client } of this.#readers) client.close();
  }
}
