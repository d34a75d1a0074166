import type { Database } from 'better-sqlite3';
import { SEQUENCE_MARKS } from '../../../protocol/queue-warning.ts';
import type { Value } from '../../../protocol/value.ts';
import {
  type AgedRow,
  type EvictionSlice,
  type EvictionSliceRequest,
  evictionSliceOf,
} from '../../table/read/eviction-slice.ts';
import { unlessDamaged } from '../../table/check/table-damage.ts';
import { BYTES_FIELD, UNCHECKED_FIELDS, type UncheckedRow, checkedRow } from '../format/row-columns.ts';

const FIELDS = `key, ${BYTES_FIELD}, lsn, expires_at_ms`;
const IS_SEQUENCE = SEQUENCE_MARKS.map((mark) => `value GLOB '${mark}*'`).join(' OR ');
const IS_QUEUE = `CASE WHEN expires_at_ms IS NULL AND (${IS_SEQUENCE}) THEN 1 ELSE 0 END`;
const ROWS = `FROM kv WHERE key >= CAST(? AS TEXT) AND key < CAST(? AS TEXT) ORDER BY key`;

/**
 * Values are read while the query for the rows is open, so both come from one state of the table. A damaged row is no
 * victim, because the damage may be what makes it look evictable.
 */
export function readEvictionSlice(database: Database, request: EvictionSliceRequest): EvictionSlice {
  const select = database
    .prepare<[string], UncheckedRow>(`SELECT ${UNCHECKED_FIELDS} FROM kv WHERE key = ?`)
    .raw();
  const valueOf = (key: string): Value | undefined => {
    const columns = select.get(key);
    return columns && unlessDamaged(() => checkedRow(key, columns).value, undefined);
  };
  const { low, high } = request.bounds;
  const fields = request.evictsAll ? `${FIELDS}, ${IS_QUEUE}` : FIELDS;
  const rows = database.prepare<unknown[], AgedRow>(`SELECT ${fields} ${ROWS}`).raw().iterate(low, high);
  const slice = evictionSliceOf(rows, valueOf, request);
  return { ...slice, victims: slice.victims.filter(({ key }) => valueOf(key) !== undefined) };
}
