/**
 * Runs random histories, and judges each undo and each history of a key by a model that keeps the whole log
 * in an array and replays it from the start.
 */
import { expect } from 'chai';
import { isChangeId } from '../../../lib/protocol/change-id.ts';
import type { RequestedMoment } from '../../../lib/services/past/past-api.ts';
import { type KeyRange, rangeOfKey } from '../../../lib/protocol/key-range.ts';
import { type DataOperation, isExpiry } from '../../../lib/protocol/operation.ts';
import { operationsOf } from '../../../lib/protocol/operation-codec.ts';
import { parsePosition } from '../../../lib/protocol/position.ts';
import type { RequestedOperation } from '../../../lib/protocol/requested-operation.ts';
import { UNDO_OUTCOMES, type UndoOutcome } from '../../../lib/protocol/undo-document.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import { effort } from '../../support/effort.ts';
import { executeSingle } from '../../support/execute.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { UndoPair, NO_KEYS, at, del, engineOf, put } from './undo-pair.ts';

/** Bytes and UTF-16 code units order the last two letters differently. */
const LETTERS = ['', '\0', 'a', 'b', 'é', '\uffff', '😀'];
const KEYS = [...new Set(LETTERS.flatMap((one) => LETTERS.map((other) => `k${one}${other}`)))];
/** Few values, so that keys often return to an earlier one. The long one fills the log's segments. */
const VALUES = ['', '1', '2', 'ü'.repeat(300)];
/** Deadlines are multiples of this period, and an undo runs early in a period. So none passes meanwhile. */
const PERIOD_MS = 2_000;
const ROUNDS = 25;

interface Logged {
  readonly lsn: number;
  readonly wallMs: number;
  readonly operation: DataOperation;
}

interface Expected {
  readonly outcome: UndoOutcome;
  readonly operation?: DataOperation;
}

class Model {
  readonly #log = new Map<number, Logged>();

  constructor(cluster: UndoPair) {
    for (const machine of cluster.machines) {
      engineOf(machine).committer.onCommitted((batches) => {
        for (const batch of batches) {
          for (const [index, operation] of operationsOf(batch).entries()) {
            const lsn = batch.firstLsn + index;
            if (operation.kind !== 'put' && operation.kind !== 'delete') continue;
            // A change id is no part of a row.
            const { requestId, ...plain } = operation;
            this.#log.set(lsn, {
              lsn,
              wallMs: batch.wallMs,
              operation: isChangeId(requestId) ? plain : operation,
            });
          }
        }
      });
    }
  }

  get log(): readonly Logged[] {
    return [...this.#log.values()];
  }

  writesOf(key: string): readonly Logged[] {
    return this.log.filter(({ operation }) => operation.key === key);
  }

  /** Returns undefined for a key that the undo has no reason to look at. */
  expectedOf(key: string, toLsn: number, untilLsn: number, nowMs: number): Expected | undefined {
    const writes = this.writesOf(key);
    if (!writes.some(({ lsn }) => lsn > toLsn && lsn <= untilLsn)) return undefined;
    const alive = (operation: DataOperation | undefined): DataOperation | undefined =>
      operation?.kind === 'put' && (operation.expiresAtMs ?? Infinity) > nowMs ? operation : undefined;
    const old = writes.findLast(({ lsn }) => lsn <= toLsn)?.operation;
    const [wanted, current] = [alive(old), alive(writes.at(-1)!.operation)];
    if (JSON.stringify(wanted) === JSON.stringify(current)) {
      return { outcome: old?.kind === 'put' && wanted === undefined ? 'expired' : 'unchanged' };
    }
    if (writes.some(({ lsn, operation }) => lsn > untilLsn && !isExpiry(operation))) {
      return { outcome: 'kept' };
    }
    if (wanted === undefined) return { outcome: 'deleted', operation: { kind: 'delete', key } };
    return { outcome: current === undefined ? 'restored' : 'reverted', operation: wanted };
  }
}

class RandomHistory {
  readonly #cluster: UndoPair;
  readonly #random: SeededRandom;
  readonly #model: Model;
  /** What the history has come across. */
  readonly #met: Set<string>;

  constructor(cluster: UndoPair, seed: number, met: Set<string>) {
    this.#cluster = cluster;
    this.#random = new SeededRandom(seed);
    this.#model = new Model(cluster);
    this.#met = met;
  }

  async round(): Promise<void> {
    const cluster = this.#cluster;
    const random = this.#random;
    for (let bursts = 1 + random.below(3); bursts > 0; bursts -= 1) {
      await cluster.write(put(random.pick(KEYS), '1'), ...this.#operations(random.below(20)));
      await cluster.clock.advance(random.below(300));
    }
    if (random.chance(0.1)) await cluster.promote();
    if (this.#nowMs % PERIOD_MS > PERIOD_MS / 2) {
      await cluster.clock.advance(PERIOD_MS - (this.#nowMs % PERIOD_MS));
    }
    await this.#undo();
    await this.#history();
  }

  get #nowMs(): number {
    return engineOf(this.#cluster.primary).table.nowMs();
  }

  #operations(count: number): RequestedOperation[] {
    const random = this.#random;
    return Array.from({ length: count }, () => {
      const key = random.pick(KEYS);
      if (random.chance(0.3)) return del(key);
      const deadline = (Math.floor(this.#nowMs / PERIOD_MS) + 1 + random.below(4)) * PERIOD_MS;
      return put(key, random.pick(VALUES), random.chance(0.3) ? deadline : undefined);
    });
  }

  #range(): KeyRange {
    const random = this.#random;
    const [key, other] = [random.pick(KEYS), random.pick(KEYS)];
    return random.pick([
      {},
      {},
      { prefix: `k${random.pick(LETTERS)}` },
      { from: key, before: other },
      rangeOfKey(key),
    ]);
  }

  /** Returns a moment at or after the write `fromLsn`, and the LSN of the last write up to it. */
  #moment(fromLsn: number): { readonly moment: RequestedMoment; readonly lsn: number } {
    const { log } = this.#model;
    const { lsn, wallMs } = this.#random.pick(log.filter((each) => each.lsn >= fromLsn));
    if (this.#random.chance(0.5)) {
      return { moment: at(engineOf(this.#cluster.primary).history.positionOf(lsn)), lsn };
    }
    const timeMs = Math.min(wallMs + this.#random.pick([0, 1, 100]), this.#nowMs);
    const moment = this.#random.pick<RequestedMoment>([
      { kind: 'time', wallMs: timeMs },
      { kind: 'age', ageMs: this.#nowMs - timeMs },
    ]);
    return { moment, lsn: log.findLast((each) => each.wallMs <= timeMs)!.lsn };
  }

  async #undo(): Promise<void> {
    const cluster = this.#cluster;
    const random = this.#random;
    const { visibleLsn: headLsn, wal } = engineOf(cluster.primary);
    const range = this.#range();
    const to = this.#moment(0);
    // A time also stands for the epoch records after its last write, so `until` begins at the next write.
    const hasLater = this.#model.log.at(-1)!.lsn > to.lsn;
    const until = hasLater && random.chance(0.5) ? this.#moment(to.lsn + 1) : undefined;
    const expected = new Map<string, Expected>();
    for (const key of KEYS.filter((each) => isWithin(range, each))) {
      const ofKey = this.#model.expectedOf(key, to.lsn, until?.lsn ?? headLsn, this.#nowMs);
      if (ofKey !== undefined) expected.set(key, ofKey);
    }
    const isDryRun = random.chance(0.2);
    const rivals = this.#operations(!isDryRun && random.chance(0.5) ? 30 : 0);
    const [undo, clientLsns] = await cluster.clock.until(
      Promise.all([
        cluster.undoing({ range, to: to.moment, until: until?.moment, isDryRun }),
        this.#writeMeanwhile(rivals),
      ]),
    );

    const logged = this.#model.log.filter(({ lsn, operation }) => lsn > headLsn && !isExpiry(operation));
    const ofUndo = logged.filter(({ lsn }) => !clientLsns.has(lsn));
    for (const { lsn, operation } of ofUndo) {
      expect(operation).to.deep.equal(expected.get(operation.key)?.operation);
      const first = logged.find((each) => each.operation.key === operation.key)!;
      expect(first.lsn, `the first write of ${operation.key} since the undo began`).to.equal(lsn);
    }
    const counts = { ...NO_KEYS };
    for (const [key, { outcome, operation }] of expected) {
      counts[outcome] += 1;
      this.#met.add(outcome);
      if (operation === undefined || isDryRun) continue;
      const first = logged.find((each) => each.operation.key === key);
      expect(first, `a write of ${key}`).to.not.equal(undefined);
      if (clientLsns.has(first!.lsn)) this.#met.add('overtaken');
    }
    if (rivals.length === 0) expect(undo.counts).to.deep.equal(counts);
    const { restored, reverted, deleted } = undo.counts;
    expect(ofUndo).to.have.length(isDryRun ? 0 : restored + reverted + deleted);
    expect(undo.keysFound).to.equal(expected.size);
    expect(Object.values(undo.counts).reduce((sum, count) => sum + count)).to.equal(expected.size);
    expect([undo.positionBefore.lsn, undo.position.lsn]).to.deep.equal(
      ofUndo.length === 0 ? [headLsn, headLsn] : [ofUndo[0]!.lsn - 1, ofUndo.at(-1)!.lsn],
    );
    this.#met.add(to.lsn < wal.start.lsn ? 'archived' : 'recent');
  }

  /** Spreads writes over the time that an undo takes, and returns their LSNs. */
  async #writeMeanwhile(operations: readonly RequestedOperation[]): Promise<ReadonlySet<number>> {
    const lsns = new Set<number>();
    for (const operation of operations) {
      await sleep(this.#cluster.clock, this.#random.below(3));
      const result = await executeSingle(this.#cluster.primary.node.writes, operation, {});
      if (result.outcome === 'written') lsns.add(result.position!.lsn);
    }
    return lsns;
  }

  async #history(): Promise<void> {
    const cluster = this.#cluster;
    const key = this.#random.pick(KEYS);
    const limit = this.#random.pick([2, 5, 100]);
    const machine = this.#random.pick(cluster.machines);
    const head = cluster.primary.node.reads.visiblePosition();
    await cluster.clock.until(machine.node.reads.waitFor(head, 5_000));
    const listed: unknown[] = [];
    for (let until: typeof head | undefined = head; until !== undefined;) {
      const { entries, next } = await cluster.history({ key, limit, until: at(until) }, machine);
      expect(entries.length).to.be.at.most(limit);
      for (const entry of entries) {
        if (entry.type === 'gap') expect.fail('the log has no gap');
        const value = entry.type === 'set' ? entry.value : undefined;
        listed.push([entry.type, parsePosition(entry.position)!.lsn, Date.parse(entry.time!), value]);
      }
      until = next === null ? undefined : parsePosition(next);
    }
    const written = this.#model.writesOf(key).filter(({ lsn }) => lsn <= head.lsn);
    expect(listed).to.deep.equal(
      written
        .toReversed()
        .map(({ lsn, wallMs, operation }) =>
          operation.kind === 'put'
            ? ['set', lsn, wallMs, operation.value]
            : [isExpiry(operation) ? 'expire' : 'delete', lsn, wallMs, undefined],
        ),
    );
  }
}

function isWithin({ prefix = '', from = '', before }: KeyRange, key: string): boolean {
  const isBelow = (bound: string): boolean => Buffer.from(key).compare(Buffer.from(bound)) < 0;
  return key.startsWith(prefix) && !isBelow(from) && (before === undefined || isBelow(before));
}

async function runSeeds(firstSeed: number, count: number): Promise<void> {
  const met = new Set<string>();
  for (let seed = firstSeed; seed < firstSeed + count; seed += 1) {
    // The archive gets a snapshot every 10 s. With every other seed, only a few keys fit into memory.
    const cluster = await UndoPair.start({
      seed,
      archive: { retentionMs: 70_000 },
      node: { pastBytesMax: seed % 2 === 0 ? 1_500 : undefined },
    });
    const history = new RandomHistory(cluster, seed, met);
    for (let round = 0; round < ROUNDS; round += 1) {
      await history.round().catch((error: Error) => {
        error.message = `seed ${seed}, round ${round}: ${error.message}`;
        throw error;
      });
    }
    const manifests = cluster.objectStore.names().filter((name) => name.endsWith('/manifest'));
    if (manifests.length > 1) met.add('snapshots');
    await cluster.stopAll();
  }
  expect([...met]).to.have.members([...UNDO_OUTCOMES, 'overtaken', 'archived', 'recent', 'snapshots']);
}

describe('undo and history, in random histories with expiry, switchovers and concurrent writes', () => {
  it('write and list exactly what a replay of the whole log calls for (slow)', () => runSeeds(1, 2));

  it('do so for more seeds (slow)', () => runSeeds(3, effort({ quick: 5, full: 12 }))).timeout(240_000);
});
