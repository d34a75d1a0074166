/**
 * Checks the invariant that automatic failover rests on: each holder that the record names has synced every
 * write that was acknowledged at `step` or more. A breach loses the write only if the primary dies at that
 * moment. This judge looks after each acknowledgement and each swap, so it does not depend on such luck.
 */
import { type Position, formatPosition, parsePosition } from '../../../../lib/protocol/position.ts';
import { isProtected } from '../../histories/mutation.ts';
import type { HistoryRecord } from '../../histories/history-record.ts';
import type { SimulatedMachine } from '../simulated-machine.ts';
import type { World } from '../world.ts';
import type { StoredRecord } from './stored-record.ts';

export class HolderJudge {
  readonly #world: World;
  readonly #currentRecord: () => StoredRecord | undefined;
  /** The latest protected write. A log that contains it contains all earlier ones. */
  #latest: Position | undefined;
  #hasObjected = false;

  constructor(world: World, currentRecord: () => StoredRecord | undefined) {
    this.#world = world;
    this.#currentRecord = currentRecord;
  }

  noteAnswer(record: HistoryRecord): void {
    const { position } = record;
    if (!isProtected(record) || position === null) return;
    if (this.#latest !== undefined && position.lsn <= this.#latest.lsn) return;
    this.#latest = position;
    this.judge();
  }

  judge(): void {
    const world = this.#world;
    const record = this.#currentRecord();
    const latest = this.#latest;
    if (record === undefined || latest === undefined || this.#hasObjected) return;
    // A forced promotion may give up protected writes.
    if (world.hasForced) return;
    const lacking = world.machines.find((machine) => this.#isHolderWithout(machine, record, latest));
    if (lacking === undefined) return;
    this.#hasObjected = true;
    world.violate(
      'holder-lacks-write',
      `the record names ${lacking.name} as a holder, which lacks the acknowledged write at ` +
        `${formatPosition(latest)}: ${lacking.describe()}`,
    );
  }

  #isHolderWithout({ node }: SimulatedMachine, record: StoredRecord, write: Position): boolean {
    if (node === undefined || !record.holders.includes(node.nodeId)) return false;
    // The primary can't know at once that a holder has lost its disk. The other judges cover that case.
    if (this.#world.ruins.has(node.nodeId)) return false;
    const { history, positions, state } = node.report.status();
    // A node reports no position while it replaces its data.
    if (state === 'bootstrapping') return false;
    return parsePosition(positions.durable)!.lsn < write.lsn || !history.contains(write);
  }
}
