/**
 * Encodes and decodes lists and streams, as FORMAT.md describes. Each element is one *line* of JSON, which is
 * parsed only when a command needs it. So a push or a pop does not decode the other elements.
 */
import { type SequenceType, typeMarkOf } from '../../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import {
  STREAM_ID,
  type StreamMetadata,
  countGroupLines,
  isCount,
  metadataFields,
  metadataIn,
} from './group-format.ts';
import { type Index, decodeIndex, encodeIndex, isRoot } from './page-refs.ts';
import { decodeBytes, encodeBytes, expectForm, textOf } from './stored-value.ts';

/** The root of a list or stream (see sequence.ts). Without pages, all elements are in `back`. */
export interface SequenceRoot {
  readonly index: Index | undefined;
  readonly front: readonly Bytes[];
  readonly back: readonly Bytes[];
  /** The next leaf's serial number. It keeps leaves with equal elements from sharing a page id. */
  readonly serial: number;
  /** The highest id that a stream has ever had. */
  readonly lastId: Bytes | undefined;
  /** Only a stream with consumer groups has metadata. */
  readonly metadata?: StreamMetadata | undefined;
}

export const EMPTY_ROOT: SequenceRoot = {
  index: undefined,
  front: [],
  back: [],
  serial: 0,
  lastId: undefined,
};

const SEPARATOR = ',\n';
const ENDS_FIELD = '\n,"ends":';

export function encodeSequenceRoot(type: SequenceType, root: SequenceRoot): Bytes {
  const { index, front, back, serial, lastId, metadata } = root;
  const fields = metadata === undefined ? { lastId } : metadataFields(lastId!, metadata);
  if (index === undefined) return typeMarkOf(type) + encodeLines(back, fields);
  const ends = encodeLines([...front, ...back], { frontCount: front.length, serial, ...fields });
  return `${typeMarkOf(type)}\n${encodeIndex(type, index)}${ENDS_FIELD}${ends}`;
}

/** @throws SyntaxError if the value is malformed. */
export function decodeSequenceRoot(type: SequenceType, stored: Bytes): SequenceRoot {
  const index = isRoot(stored) ? decodeIndex(stored) : undefined;
  const start =
    index === undefined ? typeMarkOf(type).length : stored.indexOf(ENDS_FIELD) + ENDS_FIELD.length;
  const { lines, fields } = decodeLines(stored, start);
  const { frontCount, serial } = index === undefined ? { frontCount: 0, serial: 0 } : fields;
  const metadata = type === 'stream' && 'groups' in fields ? metadataIn(fields) : undefined;
  const lastId = fields[metadata === undefined ? 'lastId' : 'topId'];
  const lineCount = index?.refs.reduce((count, ref) => count + ref.count, lines.length) ?? lines.length;
  expectForm(countGroupLines(metadata?.groups ?? []) <= lineCount);
  expectForm(isCount(frontCount) && frontCount <= lines.length && isCount(serial));
  if (type === 'stream') expectForm(typeof lastId === 'string' && STREAM_ID.test(lastId));
  else expectForm(lastId === undefined && (index !== undefined || lines.length > 0));
  return {
    index,
    front: lines.slice(0, frontCount),
    back: lines.slice(frontCount),
    serial,
    lastId,
    metadata,
  };
}

export function encodeSequenceLeaf(type: SequenceType, lines: readonly Bytes[], serial: number): Bytes {
  return typeMarkOf(type) + encodeLines(lines, { serial });
}

/** @throws SyntaxError if the page is malformed, or is not of this type. */
export function decodeSequenceLeaf(type: SequenceType, stored: Bytes): Bytes[] {
  expectForm(stored.startsWith(typeMarkOf(type)));
  return decodeLines(stored, typeMarkOf(type).length).lines;
}

/** Equal elements have equal lines, so a search need not decode them. */
export function encodeElement(element: Bytes): Bytes {
  return encodeBytes(element);
}

/** @throws SyntaxError if the line is malformed. */
export function decodeElement(line: Bytes): Bytes {
  return decodeBytes(JSON.parse(textOf(line)));
}

export interface StreamEntry {
  readonly id: Bytes;
  /** Names and values, alternating. */
  readonly fields: readonly Bytes[];
}

export function encodeEntry({ id, fields }: StreamEntry): Bytes {
  return `[${[id, ...fields].map(encodeBytes).join()}]`;
}

/** @throws SyntaxError if the line is malformed. */
export function decodeEntry(line: Bytes): StreamEntry {
  const items: unknown = JSON.parse(textOf(line));
  expectForm(Array.isArray(items) && items.length >= 3 && items.length % 2 === 1);
  const [id, ...fields] = items.map(decodeBytes);
  expectForm(STREAM_ID.test(id!));
  return { id: id!, fields };
}

/**
 * Extracts the id from an encoded stream entry or pending entry, normally without parsing the JSON.
 * @throws SyntaxError.
 */
export function idIn(line: Bytes): Bytes {
  const id = line.slice(2, line.indexOf('"', 2));
  return STREAM_ID.test(id) ? id : decodeEntry(line).id;
}

/** Returns the stored size of these encoded elements, including their separators. */
export function sizeOfLines(lines: readonly Bytes[]): number {
  return lines.reduce((bytes, line) => bytes + line.length + SEPARATOR.length, 0);
}

/** Returns the end of a JSON object, from the array of lines on: `[\n"a",\n"b"\n],"serial":7}`. */
function encodeLines(lines: readonly Bytes[], fields: Readonly<Record<string, unknown>>): Bytes {
  const array = lines.length === 0 ? '[\n]' : `[\n${lines.join(SEPARATOR)}\n]`;
  const closing = JSON.stringify(fields).slice(1);
  return closing === '}' ? array + closing : `${array},${closing}`;
}

function decodeLines(stored: Bytes, start: number): { lines: Bytes[]; fields: Record<string, unknown> } {
  const end = stored.lastIndexOf('\n]');
  expectForm(stored.startsWith('[\n', start) && end > start);
  const fields = JSON.parse(`{${stored.slice(end + 2).replace(/^,/, '')}`) as Record<string, unknown>;
  return { lines: end === start + 1 ? [] : stored.slice(start + 2, end).split(SEPARATOR), fields };
}
