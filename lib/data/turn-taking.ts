/** Executes the batches that ask for a turn. lib/write/turns/README.md has the rules. */
import { MIB } from '../base/limits.ts';
import type { Environment } from '../env/environment.ts';
import { formatPosition } from '../protocol/position.ts';
import { formatDeadline } from '../protocol/row.ts';
import type { TurnRequest, TurnRow } from '../protocol/turn-document.ts';
import { valueDocumentOf } from '../protocol/value.ts';
import { Turns } from '../write/turns/turns.ts';
import type { ReadResult, Reads } from './read-api.ts';
import type { Batch, BatchResult, BatchWrite } from './write-api.ts';

export interface TurnHost extends Pick<Environment, 'clock' | 'random'> {
  /** Waits until reads may show the write at `lsn`, or that the key is missing. */
  readonly untilEverywhere: (lsn: number | undefined, key: string) => Promise<unknown> | undefined;
}

/** @param onWritten is called when the batch is synced on this node, before the replicas have confirmed it. */
type ExecuteBatch = (onWritten: () => void) => Promise<BatchResult>;

/** A caller reads further rows by itself. */
const ROWS_MAX = 256;
const ROW_BYTES_MAX = MIB;

export class TurnTaking {
  readonly #host: TurnHost;
  readonly #reads: Pick<Reads, 'read'>;
  readonly #turns: Turns;

  constructor(host: TurnHost, reads: Pick<Reads, 'read'>) {
    this.#host = host;
    this.#reads = reads;
    this.#turns = new Turns(host);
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
      return execute(() => {});
    }
    const conditional = writes.filter(
      ({ condition }) => (condition.ifMatch ?? condition.ifNoneMatch) !== undefined,
    );
    // A key that a writer only checks, such as a setting, must not line up all its readers.
    const written = conditional.filter(({ operation }) => operation.kind !== 'check');
    const onlyChecks = writes.every(({ operation }) => operation.kind === 'check');
    const keys = (onlyChecks ? conditional : written).map(({ operation }) => operation.key);
    const resumed = id === undefined ? undefined : turns.resume(id, keys);
    let turn = resumed ?? (await turns.take(keys));
    const endTurn = (): void => {
      if (turn !== undefined) turns.end(turn);
      turn = undefined;
    };
    try {
      const result = await execute(endTurn);
      if (result.outcome === 'written') return result;
      if (resumed !== undefined) {
        endTurn();
        turn = await turns.take(keys);
      }
      if (turn === undefined) return result;
      const rows = await this.#rowsOf(new Set(conditional.map(({ operation }) => operation.key)));
      if (caller?.isGone === true) return result;
      const keptId = turns.keep(turn, lengthMs);
      turn = undefined;
      return { ...result, turn: { id: keptId, ...(rows && { rows }) } };
    } finally {
      endTurn();
    }
  }

  async #rowsOf(keys: ReadonlySet<string>): Promise<readonly TurnRow[] | undefined> {
    if (keys.size > ROWS_MAX) return undefined;
    const rows = new Map<string, ReadResult | undefined>();
    let bytes = 0;
    for (const key of keys) {
      const row = this.#reads.read(key);
      bytes += row?.value.length ?? 0;
      if (bytes > ROW_BYTES_MAX) return undefined;
      rows.set(key, row);
    }
    for (const [key, row] of rows) await this.#host.untilEverywhere(row?.position.lsn, key);
    return Array.from(rows, ([key, row]) => documentOf(key, row));
  }
}

function documentOf(key: string, row: ReadResult | undefined): TurnRow {
  if (row === undefined) return { key, value: null };
  const { value, position, expiresAtMs } = row;
  const expires = expiresAtMs == null ? undefined : formatDeadline(expiresAtMs);
  return { key, ...valueDocumentOf(value), position: formatPosition(position), ...(expires && { expires }) };
}
