/**
 * Parses the lines of an import in order. The input is either plain operations, one on each line, or the
 * output of an export, which adds a header line and a footer line.
 */
import { counted } from '../../base/counted.ts';
import { ShiplogError } from '../../base/errors.ts';
import { EXPORT_FORMAT } from '../../protocol/export-document.ts';
import { KIB, LIMITS } from '../../base/limits.ts';
import {
  type DocumentShape,
  type JsonObject,
  VALUE_FIELDS,
  checkFields,
  checkKey,
  parseJsonObject,
  valueIn,
} from '../../protocol/json-document.ts';
import { EXPIRY_FIELDS, type RequestedOperation, putIn } from '../../protocol/requested-operation.ts';

const EXPECTED = '{"key":"…","value":"…"} or {"del":"…"}';
/**
 * Limits the nesting and the number of fields in one JSON line. Otherwise a line of 100 MB could make the
 * parser build ten million fields. Valid lines have far fewer fields than the limit.
 */
const LINE_SHAPE: DocumentShape = { depthMax: 1, entriesMax: 32 };
/**
 * A line is skipped as blank only if it has at most this many bytes. A longer line is not scanned for white
 * space, and goes straight to the JSON parser.
 */
const EMPTY_LINE_BYTES_MAX = 1 * KIB;
const SPACE = 0x20;
const TAB = 0x09;
const CARRIAGE_RETURN = 0x0d;
const BYTE_ORDER_MARK = Buffer.from('\ufeff');

export class ImportLines {
  readonly #skip: number;
  readonly #refusesEmpty: boolean;
  #line = 0;
  #emptyLines = 0;
  #isExport = false;
  #hasFooter = false;

  /**
   * @param skip the number of leading lines that an earlier attempt has already imported. They are not
   * imported again, but are still checked for the header and footer lines that enclose an export.
   */
  constructor(skip: number, { refusesEmpty = false } = {}) {
    this.#refusesEmpty = refusesEmpty;
    this.#skip = skip;
  }

  /** Returns the number of the last line that was passed to `take`, counted from 1. */
  get line(): number {
    return this.#line;
  }

  /**
   * Parses the next line and returns its operation. Returns undefined for a blank line, for an export's
   * header or footer, and for a line that an earlier attempt has imported.
   * @throws ShiplogError if the line is invalid.
   */
  take(line: Buffer): RequestedOperation | undefined {
    this.#line += 1;
    const bytes = withoutByteOrderMark(line);
    if (isEmpty(bytes)) {
      this.#emptyLines += 1;
      return undefined;
    }
    if (this.#line <= this.#skip) {
      if (this.#isFirst()) this.#isExport = typeOf(bytes) === 'header';
      else if (this.#isExport) this.#hasFooter = bytes.includes('"footer"') && typeOf(bytes) === 'footer';
      return undefined;
    }
    if (this.#hasFooter) {
      throw new ShiplogError('bad-request', 'a line follows the footer of an export, expected nothing more');
    }
    const fields = fieldsOf(bytes);
    if ('type' in fields) {
      this.#takeFrame(fields);
      return undefined;
    }
    return operationOf(fields);
  }

  /** Counts the next line, which is too long to be passed to `take`, and returns the error for it. */
  refuseOverlong(): ShiplogError {
    this.#line += 1;
    return new ShiplogError(
      'value-too-large',
      `the line has more than ${LIMITS.importLineBytesMax} bytes, more than any key and value take`,
    );
  }

  /**
   * Checks that the input was complete. Call this after the last line.
   * @throws ShiplogError `export-incomplete`, or `bad-request` if there were too few lines.
   */
  end(): void {
    if (this.#line < this.#skip) {
      throw new ShiplogError(
        'bad-request',
        `the body has ${counted(this.#line, 'line')}, ${this.#skip} were to be skipped: is it the same file?`,
      );
    }
    if (this.#refusesEmpty && this.#line === this.#emptyLines) throw emptyInput();
    if (this.#isExport && !this.#hasFooter) {
      throw new ShiplogError('export-incomplete', 'the export has no footer, so its end is missing');
    }
  }

  /** Returns whether the current line is the first line that is not empty. */
  #isFirst(): boolean {
    return this.#line === this.#emptyLines + 1;
  }

  #takeFrame({ type, format, count, message }: JsonObject): void {
    const keys = this.#line - this.#emptyLines - 2;
    switch (type) {
      case 'header':
        if (!this.#isFirst()) {
          throw new ShiplogError(
            'bad-request',
            'this line is an export header, which is allowed only as the first line',
          );
        }
        if (format !== EXPORT_FORMAT) {
          throw new ShiplogError(
            'bad-request',
            `the export has the format ${shown(format)}, this version takes ${EXPORT_FORMAT}`,
          );
        }
        this.#isExport = true;
        return;
      case 'footer':
        if (!this.#isExport) {
          throw new ShiplogError(
            'bad-request',
            'this line is an export footer, but the first line is not an export header',
          );
        }
        if (count !== keys) {
          throw new ShiplogError(
            'export-incomplete',
            `the export counts ${shown(count)} keys, here are ${keys}: lines are missing, or were added. ` +
              'If that is on purpose, remove its first and last line too',
          );
        }
        this.#hasFooter = true;
        return;
      case 'failed':
        throw new ShiplogError(
          'export-incomplete',
          `the export broke off when it was made: ${shown(message)}`,
        );
      default:
        throw new ShiplogError(
          'bad-request',
          `type is ${shown(type)}, expected header, footer, or a line like ${EXPECTED}`,
        );
    }
  }
}

/**
 * Parses a line without judging its fields. Returns undefined for a blank line.
 * @throws ShiplogError `bad-utf8`, `bad-json`.
 */
export function peekFields(line: Buffer): JsonObject | undefined {
  const bytes = withoutByteOrderMark(line);
  return isEmpty(bytes) ? undefined : fieldsOf(bytes);
}

export function emptyInput(): ShiplogError {
  return new ShiplogError(
    'bad-request',
    'the input is empty: has the program that writes it failed? Even an export of no keys has two lines',
  );
}

/**
 * Strips a byte order mark. Any line may have one, because the input may be several files joined together.
 */
function withoutByteOrderMark(line: Buffer): Buffer {
  return line[0] === BYTE_ORDER_MARK[0] && line.subarray(0, BYTE_ORDER_MARK.length).equals(BYTE_ORDER_MARK)
    ? line.subarray(BYTE_ORDER_MARK.length)
    : line;
}

function isEmpty(bytes: Buffer): boolean {
  return (
    bytes.length <= EMPTY_LINE_BYTES_MAX &&
    bytes.every((byte) => byte === SPACE || byte === TAB || byte === CARRIAGE_RETURN)
  );
}

function fieldsOf(bytes: Buffer): JsonObject {
  return parseJsonObject(bytes, 'the line', LINE_SHAPE);
}

function typeOf(bytes: Buffer): unknown {
  try {
    return fieldsOf(bytes)['type'];
  } catch {
    // Ignore invalid JSON. This function sees only lines that an earlier attempt of the import has already
    // validated and stored.
    return undefined;
  }
}

function operationOf(fields: JsonObject): RequestedOperation {
  if ('key' in fields === 'del' in fields) {
    throw new ShiplogError(
      'bad-request',
      `the line has ${'key' in fields ? 'both key and del' : 'neither key nor del'}, expected ${EXPECTED}`,
    );
  }
  if ('key' in fields) {
    checkFields(fields, ['key', ...VALUE_FIELDS, ...EXPIRY_FIELDS], 'the line');
    return putIn(fields, {
      key: checkKey(fields['key'], 'key'),
      value: valueIn(fields),
    });
  }
  checkFields(fields, ['del'], 'the line');
  return { kind: 'delete', key: checkKey(fields['del'], 'del') };
}

function shown(value: unknown): string {
  return (JSON.stringify(value) ?? 'missing').slice(0, 200);
}
