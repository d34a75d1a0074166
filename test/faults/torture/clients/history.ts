/** Everything that the writers of one run asked for, and what they were told. */
import type { Position } from '../../../../lib/protocol/position.ts';
import type { MutationRecord } from '../../histories/history-record.ts';
import type { Reading } from '../checks/history-check.ts';

/** What became of a write for good, and where it is if it is anywhere. */
export type Fate =
  | { readonly kind: 'survived' | 'set-aside'; readonly position: Position }
  | { readonly kind: 'gone' };

export type Answer = Pick<MutationRecord, 'outcome' | 'position'>;

/** The part of a write's record that a writer knows before it sends anything. */
export type Request = Pick<MutationRecord, 'clientId' | 'nodeId' | 'key' | 'value' | 'ackAsked'>;

type OpenRecord = { -readonly [Name in keyof MutationRecord]: MutationRecord[Name] };

export class History {
  readonly #records: OpenRecord[] = [];
  readonly #byKey = new Map<string, OpenRecord[]>();
  readonly #byRound = new Map<number, OpenRecord[]>();
  #lastId = 0;

  get records(): readonly MutationRecord[] {
    return this.#records;
  }

  get keys(): readonly string[] {
    return [...this.#byKey.keys()];
  }

  writesOf(key: string): readonly MutationRecord[] {
    return this.#byKey.get(key) ?? [];
  }

  writesIn(round: number): readonly MutationRecord[] {
    return this.#byRound.get(round) ?? [];
  }

  nextId(): number {
    return (this.#lastId += 1);
  }

  /** Call before the first byte leaves. Until `end`, the write counts as unknown. */
  begin(round: number, { clientId, nodeId, key, value, ackAsked }: Request): MutationRecord {
    const record: OpenRecord = {
      id: this.nextId(),
      kind: value === null ? 'delete' : 'write',
      clientId,
      nodeId,
      key,
      value,
      ackAsked,
      ackReached: null,
      invokedAt: performance.now(),
      endedAt: null,
      outcome: 'unknown',
      minPosition: null,
      position: null,
      seen: undefined,
    };
    this.#records.push(record);
    addTo(this.#byKey, key, record);
    addTo(this.#byRound, round, record);
    return record;
  }

  end(record: OpenRecord, { outcome, position }: Answer): void {
    record.outcome = outcome;
    record.position = position;
    if (outcome !== 'unknown') record.endedAt = performance.now();
  }

  /**
   * After the writers of a round have stopped and the node that holds the truth was read: the unknown
   * writes of that round can't take effect any more. A value that was there must stay there, and one
   * that was absent, of a key that nobody else wrote, must stay away.
   */
  settle(round: number, readings: readonly Reading[]): void {
    const byKey = new Map(readings.map((reading) => [reading.key, reading]));
    for (const record of this.#byRound.get(round) ?? []) {
      if (record.endedAt !== null) continue;
      record.endedAt = performance.now();
      const reading = byKey.get(record.key);
      if (reading === undefined || record.value === null) continue;
      if (reading.value === record.value) {
        record.seen = 'present';
        record.position = reading.position;
      } else if (reading.value === null && this.writesOf(record.key).length === 1) {
        record.seen = 'absent';
      }
    }
  }

  /** The same where the log and the salvage files tell it of every single write. */
  settleByFate(round: number, fateOf: (record: MutationRecord) => Fate): void {
    for (const record of this.#byRound.get(round) ?? []) {
      record.endedAt ??= performance.now();
      const fate = fateOf(record);
      if (fate.kind !== 'gone') record.position = fate.position;
      if (fate.kind === 'set-aside') record.seen = 'set-aside';
      else if (record.outcome === 'unknown') record.seen = fate.kind === 'survived' ? 'present' : 'absent';
    }
  }
}

function addTo<Key>(groups: Map<Key, OpenRecord[]>, key: Key, record: OpenRecord): void {
  const group = groups.get(key);
  if (group === undefined) groups.set(key, [record]);
  else group.push(record);
}
