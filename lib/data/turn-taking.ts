/** Executes the batches that ask for a turn. lib/write/turns/README.md has the rules. */
import { MIB } from '../base/limits.ts';
import type { Environment } from '../env/environment.ts';
import { formatPosition } from '../protocol/position.ts';
import { formatDeadline } from '../protocol/row.ts';
import { type TurnRequest, type TurnRow, isProvisional } from '../protocol/turn-document.ts';
import { valueDocumentOf } from '../protocol/value.ts';
import { type Turn, Turns } from '../write/turns/turns.ts';
import { type ExpectedRow, ExpectedRows } from './expected-rows.ts';
import type { ReadResult, Reads } from './read-api.ts';
import type { Batch, BatchResult, BatchWrite, WriteCondition } from './write-api.ts';

export interface TurnHost extends Pick<Environment, 'clock' | 'random'> {
  /** Waits until reads may show the write at `lsn`, or that the key is missing. */
  readonly untilEverywhere: (lsn: number | undefined, key: string) => Promise<unknown> | undefined;
}

/** @param onWritten is called when the batch is synced on this node, before the replicas have confirmed it. */
type ExecuteBatch = (writes: readonly BatchWrite[], onWritten?: () => void) => Promise<BatchResult>;

/** A caller reads further rows by itself. */
const ROWS_MAX = 256;
const ROW_BYTES_MAX = MIB;

export class TurnTaking {
  readonly #host: TurnHost;
  readonly #reads: Pick<Reads, 'read'>;
  readonly #turns: Turns;
  readonly #expectedRows: ExpectedRows;
  /** The expected rows that came with each turn. */
  readonly #given = new WeakMap<Turn, ReadonlyMap<string, ExpectedRow>>();

  constructor(host: TurnHost, reads: Pick<Reads, 'read'>) {
    this.#host = host;
    this.#reads = reads;
    this.#turns = new Turns(host);
    this.#expectedRows = new ExpectedRows(host, reads);
  }

  async execute(
    writes: readonly BatchWrite[],
    { id, lengthMs }: TurnRequest,
    caller: Batch['caller'],
    execute: ExecuteBatch,
  ): Promise<BatchResult> {
    const turns = this.#turns;
    if (lengthMs === 0) {
      const unused = id === undefined ? undefined : turns.resume(id, []);
      if (unused !== undefined) turns.end(unused);
      return execute(writes);
    }
    const { keys, conditionalKeys, onlyChecks } = keysOf(writes);
    const resumed = id === undefined ? undefined : turns.resume(id, keys);
    let turn: Turn | undefined;
    const endTurn = (): void => {
      if (turn !== undefined) turns.end(turn);
      turn = undefined;
    };
    try {
      let result = resumed && (await this.#executeResumed(resumed, writes, execute));
      if (result?.outcome === 'written') return result;
      turn = await turns.take(keys);
      // Only a batch that writes nothing may fail on a write that could still be lost.
      const mayFailEarly = turn !== undefined && onlyChecks && resumed === undefined;
      const expected = this.#expectedRows.of(mayFailEarly ? keys : []);
      result ??= failureOn(expected, writes) ?? (await execute(writes, endTurn));
      if (result.outcome === 'written' || turn === undefined) return result;
      const rows = await this.#rowsOf(new Set(conditionalKeys), expected);
      if (caller?.isGone === true) return result;
      const keptId = turns.keep(turn, lengthMs);
      this.#given.set(turn, expected);
      turn = undefined;
      return { ...result, turn: { id: keptId, ...(rows && { rows }) } };
    } finally {
      endTurn();
    }
  }

  /** Executes the batch for which a turn was kept. The turn passes on as soon as the batch is queued. */
  async #executeResumed(
    turn: Turn,
    writes: readonly BatchWrite[],
    execute: ExecuteBatch,
  ): Promise<BatchResult> {
    let endExpectation: (() => void) | undefined;
    let confirmed;
    try {
      confirmed = await this.#expectedRows.confirm(writes, this.#given.get(turn)!);
      endExpectation = confirmed && this.#expectedRows.expect(confirmed);
    } finally {
      this.#turns.end(turn);
    }
    // A provisional position that is left in a condition lets it fail.
    return execute(confirmed ?? writes, endExpectation).finally(endExpectation);
  }

  async #rowsOf(
    keys: ReadonlySet<string>,
    expected: ReadonlyMap<string, ExpectedRow>,
  ): Promise<readonly TurnRow[] | undefined> {
    if (keys.size > ROWS_MAX) return undefined;
    const rows = new Map<string, ReadResult | undefined>();
    let bytes = 0;
    for (const key of keys) {
      const row = expected.get(key) ?? this.#reads.read(key);
      bytes += row?.value.length ?? 0;
      if (bytes > ROW_BYTES_MAX) return undefined;
      rows.set(key, row);
    }
    for (const [key, row] of rows) {
      if (!expected.has(key)) await this.#host.untilEverywhere(row?.position.lsn, key);
    }
    return Array.from(rows, ([key, row]) => documentOf(key, row));
  }
}

/**
 * A key never returns to a position, so a batch that has failed on one fails in every attempt. That is not true of a
 * provisional position, because another attempt of the batch may be waiting to have it confirmed.
 */
export function failsForGood({ ifMatch }: WriteCondition): boolean {
  return typeof ifMatch === 'object' && !ifMatch.map(formatPosition).some(isProvisional);
}

/** Returns the keys for which a batch waits, and those whose rows come with its turn. */
function keysOf(writes: readonly BatchWrite[]): {
  readonly keys: readonly string[];
  readonly conditionalKeys: readonly string[];
  readonly onlyChecks: boolean;
} {
  const isCheck = ({ operation }: BatchWrite): boolean => operation.kind === 'check';
  const keyOf = ({ operation }: BatchWrite): string => operation.key;
  const conditional = writes.filter(
    ({ condition }) => (condition.ifMatch ?? condition.ifNoneMatch) !== undefined,
  );
  const conditionalKeys = conditional.map(keyOf);
  const onlyChecks = writes.every(isCheck);
  // A key that a writer only checks, such as a setting, must not line up all its readers.
  const keys = onlyChecks ? conditionalKeys : conditional.filter((write) => !isCheck(write)).map(keyOf);
  return { keys, conditionalKeys, onlyChecks };
}

/** Returns the failure of the first check that an expected row is going to break. */
function failureOn(
  expected: ReadonlyMap<string, ExpectedRow>,
  checks: readonly BatchWrite[],
): BatchResult | undefined {
  for (const [index, { operation, condition }] of checks.entries()) {
    const row = expected.get(operation.key);
    if (row !== undefined && Array.isArray(condition.ifMatch)) {
      return { outcome: 'precondition-failed', index, current: row.position };
    }
  }
  return undefined;
}

function documentOf(key: string, row: ReadResult | undefined): TurnRow {
  if (row === undefined) return { key, value: null };
  const { value, position, expiresAtMs } = row;
  const expires = expiresAtMs == null ? undefined : formatDeadline(expiresAtMs);
  return { key, ...valueDocumentOf(value), position: formatPosition(position), ...(expires && { expires }) };
}
