/**
 * A table as lines of JSON, for `GET /export` and `POST /import`:
 *
 *   {"type":"header","format":1,"clusterId":"…","position":"1.c04d-42","keys":2}
 *   {"key":"a","value":"1"}                  in the order of the keys' bytes
 *   {"key":"b","value":"2"}                  protocol/row.ts tells what a line may have
 *   {"type":"footer","count":2,"position":"1.c04d-42"}
 *
 * Without its last line it is not all. Where it is broken off, the last line is `{"type":"failed", …}`, or a
 * piece of one.
 */
import { KIB } from '../base/limits.ts';
import { type RowContent, type RowDocument, documentOf } from './row.ts';

export const EXPORT_FORMAT = 1;

export interface ExportHeader {
  readonly type: 'header';
  readonly format: number;
  readonly clusterId: string;
  /** Of the whole content. */
  readonly position: string;
  /** In the whole table, also where `prefix` leaves only some of them. */
  readonly keys: number;
  readonly prefix?: string;
}

export interface ExportFooter {
  readonly type: 'footer';
  /** Lines between header and footer. */
  readonly count: number;
  readonly position: string;
}

export interface ExportFailure {
  readonly type: 'failed';
  readonly code: string;
  readonly message: string;
}

/** Lines are gathered up to this; a single one may be longer. */
const CHUNK_LENGTH = 64 * KIB;

/**
 * The document from its header to its footer, in chunks of whole lines. Where the rows break off, all that
 * came before is given first.
 */
export async function* exportChunks(
  header: Omit<ExportHeader, 'type' | 'format'>,
  rows: AsyncIterable<RowContent>,
): AsyncGenerator<string> {
  let gathered = exportLine({ type: 'header', format: EXPORT_FORMAT, ...header });
  let count = 0;
  try {
    for await (const row of rows) {
      gathered += exportLine(documentOf(row));
      count += 1;
      if (gathered.length < CHUNK_LENGTH) continue;
      yield gathered;
      gathered = '';
    }
  } catch (error) {
    yield gathered;
    throw error;
  }
  yield gathered + exportLine({ type: 'footer', count, position: header.position });
}

export function exportLine(line: ExportHeader | ExportFooter | ExportFailure | RowDocument): string {
  return `${JSON.stringify(line)}\n`;
}
