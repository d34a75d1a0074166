/**
 * The format of `GET /export` and `POST /import`: a header, one line of JSON per row, and a footer.
 *
 *   {"type":"header","format":1,"clusterId":"…","position":"1.c04d-42","keys":2}
 *   {"key":"a","value":"1"}
 *   {"key":"b","base64":"/w=="}
 *   {"type":"footer","count":2,"position":"1.c04d-42"}
 *
 * The rows are sorted by the bytes of their keys. protocol/row.ts defines their fields.
 *
 * Only the footer proves that an export is complete. An aborted export has no footer. Its last line is
 * `{"type":"failed", …}`, or is cut off.
 */
import { KIB } from '../base/limits.ts';
import { DamageSearch, type DamagedCollections } from './damage-search.ts';
import { isPageKey } from './pages.ts';
import { type RowContent, type RowDocument, documentOf } from './row.ts';

export const EXPORT_FORMAT = 1;

export interface ExportHeader {
  readonly type: 'header';
  readonly format: number;
  readonly clusterId: string;
  /** The log position at which the exported rows were read. */
  readonly position: string;
  /**
   * The number of keys in the whole table, even if `prefix` selects only some. A token that is limited to
   * prefixes gets the number of keys with `prefix` instead, counted just before the export.
   */
  readonly keys: number;
  readonly prefix?: string;
}

export interface ExportFooter {
  readonly type: 'footer';
  /** The number of rows between the header and the footer. */
  readonly count: number;
  /** So many of these rows are pages of large collections. Absent if there are none. */
  readonly pages?: number;
  /** The collections that lack a page, and that an import will skip. Absent if there are none. */
  readonly damaged?: DamagedCollections;
  readonly position: string;
}

export interface ExportFailure {
  readonly type: 'failed';
  readonly code: string;
  readonly message: string;
}

/** Lines are collected into chunks of about this length. A single line may be longer. */
const CHUNK_LENGTH = 64 * KIB;

/**
 * Yields the export from header to footer, in chunks of whole lines. If reading the rows fails, it yields the
 * lines collected so far and then throws.
 */
export async function* exportChunks(
  header: Omit<ExportHeader, 'type' | 'format'>,
  rows: AsyncIterable<RowContent>,
): AsyncGenerator<string> {
  let gathered = exportLine({ type: 'header', format: EXPORT_FORMAT, ...header });
  let count = 0;
  let pages = 0;
  const search = new DamageSearch();
  try {
    for await (const row of rows) {
      gathered += exportLine(documentOf(row));
      count += 1;
      if (isPageKey(row.key)) pages += 1;
      search.add(row.key, row.value);
      if (gathered.length < CHUNK_LENGTH) continue;
      yield gathered;
      gathered = '';
    }
  } catch (error) {
    yield gathered;
    throw error;
  }
  const damaged = search.finish();
  const footer = {
    count,
    ...(pages > 0 && { pages }),
    ...(damaged && { damaged }),
    position: header.position,
  };
  yield gathered + exportLine({ type: 'footer', ...footer });
}

export function exportLine(line: ExportHeader | ExportFooter | ExportFailure | RowDocument): string {
  return `${JSON.stringify(line)}\n`;
}
