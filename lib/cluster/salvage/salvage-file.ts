/**
 * Defines the format of a salvage file. After a failover, a node's log may end with operations that the new
 * primary does not have. The node must discard those operations, but first saves them in a salvage file.
 *
 *   salvage/<position of the last operation>.ndjson     waits for an operator's decision
 *   salvage/done/<the same name>                        an operator has dealt with it
 *   salvage/unacknowledged/<the same name>              holds no acknowledged write, and needs no decision
 *
 *   {"format":1,"forkPosition":"1.c04d-42",…}                              header
 *   {"position":"1.c04d-43","wallMs":…,"kind":"put","key":…,"value":…}     a line for each operation
 *   {"position":"1.c04d-44",…,"kind":"put","key":…,"value":…,"expires":…}  a put with a deadline, ISO 8601
 *   {"position":"1.c04d-45",…,"kind":"put","key":…,"base64":…}             a put of a binary value
 *   {"footer":true,"operations":1,"crc32":"0a1b2c3d"}                      checksum of all earlier bytes
 *
 * A truncated file is recognized by its missing footer.
 *
 * The node may be unable to read the oldest discarded operations from its log. It then saves the table rows
 * that those operations wrote, as puts right after the header. These puts are unordered and have no
 * timestamp. Overwritten values and deletes are missing. The header field `completeAfterPosition` says where
 * this incomplete part ends.
 */
import * as v from 'valibot';
import { type Epoch, EpochHistory, type EpochRef } from '../../protocol/epoch-history.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { Operation } from '../../protocol/operation.ts';
import { type Position, formatPosition, parsePosition } from '../../protocol/position.ts';
import { type RowDocument, documentOf } from '../../protocol/row.ts';
import { isBase64 } from '../../protocol/value.ts';

export const SALVAGE_FORMAT = 1;
/** Salvage files are kept in this subdirectory of the data directory. */
export const SALVAGE_DIRECTORY = 'salvage';
/** The subdirectory of `SALVAGE_DIRECTORY` for files that an operator has dealt with. */
export const DONE_DIRECTORY = 'done';
/** The subdirectory of `SALVAGE_DIRECTORY` for files that hold no acknowledged write. */
export const UNACKNOWLEDGED_DIRECTORY = 'unacknowledged';

/** The header's `generation` if the node expects to rewind its data, which leaves no old copy behind. */
export const NO_GENERATION = 'none';

const NAME_ENDING = '.ndjson';

export interface SalvageHeader {
  readonly format: typeof SALVAGE_FORMAT;
  readonly clusterId: string;
  /** The node that held the operations. */
  readonly nodeId: string;
  /** Where the discarded log forked from the cluster's log: the last position that both have in common. */
  readonly forkPosition: string;
  /** The position of the last discarded operation. */
  readonly throughPosition: string;
  /**
   * The epoch history of the discarded log. A reader uses it to tell whether a position comes before or after
   * `forkPosition`.
   */
  readonly epochs: readonly Epoch[];
  /** The first epoch that the cluster began after the two logs forked. Null if that epoch is unknown. */
  readonly openedEpoch: EpochRef | null;
  /** The number of operation lines, or null if it was unknown when the header was written. */
  readonly operations: number | null;
  /**
   * True if the file holds every discarded operation. False if part of the log could no longer be read, and
   * rows from the table were saved in its place. Those rows show no deletes and no overwritten values.
   */
  readonly isComplete: boolean;
  /**
   * Every discarded operation after this log position is in the file. Earlier ones may be missing, because
   * that part of the log could not be read.
   */
  readonly completeAfterPosition: string;
  /** A human-readable reason why the operations were salvaged. */
  readonly reason: string | null;
  /**
   * The name of the directory in which the node keeps its old database and log, after replacing them with a
   * snapshot. Otherwise it is `NO_GENERATION`.
   */
  readonly generation: string;
  readonly writtenAtMs: number;
}

export type SalvagedOperation =
  | ({ readonly kind: 'put'; readonly position: string; readonly wallMs: number | null } & RowDocument)
  | {
      readonly kind: 'delete';
      readonly position: string;
      readonly wallMs: number | null;
      readonly key: string;
    }
  /** Idempotency records and epoch records are listed by kind, without their content. */
  | {
      readonly kind: 'answer' | 'epoch-begin' | 'epoch-end';
      readonly position: string;
      readonly wallMs: number | null;
    };

/** A put or a delete in a salvage file. The other operations in the file are internal log records. */
export type SalvagedWrite = Extract<SalvagedOperation, { readonly key: string }>;

export interface SalvageFooter {
  readonly footer: true;
  readonly operations: number;
  /** The CRC-32 of all bytes before the footer line, as 8 hex digits. */
  readonly crc32: string;
}

/** A parsed line after the header: an operation or the footer. */
export type SalvageLine =
  | { readonly type: 'operation'; readonly operation: SalvagedOperation }
  | { readonly type: 'footer'; readonly footer: SalvageFooter };

const POSITION = v.pipe(
  v.string(),
  v.check((text) => parsePosition(text) !== undefined),
);
const DEADLINE = v.pipe(
  v.string(),
  v.check((text) => !Number.isNaN(Date.parse(text))),
);

// The schemas below only validate a line of the file. The parsers return the original JSON object, not the
// schema's output, so fields that a schema does not list are kept.
const HEADER = v.object({
  format: v.literal(SALVAGE_FORMAT),
  clusterId: v.string(),
  nodeId: v.string(),
  forkPosition: POSITION,
  throughPosition: POSITION,
  epochs: v.array(v.unknown()),
  openedEpoch: v.nullable(v.object({ id: v.string() })),
  operations: v.nullable(v.number()),
  isComplete: v.boolean(),
  completeAfterPosition: POSITION,
  reason: v.nullable(v.string()),
  generation: v.string(),
  writtenAtMs: v.number(),
});

const PUT_FIELDS = {
  kind: v.literal('put'),
  position: POSITION,
  key: v.string(),
  expires: v.optional(DEADLINE),
};

const OPERATION = v.variant('kind', [
  v.object({ ...PUT_FIELDS, value: v.string(), base64: v.optional(v.never()) }),
  v.object({ ...PUT_FIELDS, base64: v.pipe(v.string(), v.check(isBase64)), value: v.optional(v.never()) }),
  v.object({ kind: v.literal('delete'), position: POSITION, key: v.string() }),
  v.object({ kind: v.picklist(['answer', 'epoch-begin', 'epoch-end']), position: POSITION }),
]);

const FOOTER = v.object({ footer: v.literal(true), operations: v.number(), crc32: v.string() });

export function salvageNameOf(throughPosition: Position): string {
  return `${formatPosition(throughPosition)}${NAME_ENDING}`;
}

/** Returns true for the name of a finished salvage file, and false for temporary or unrelated files. */
export function isSalvageName(name: string): boolean {
  return positionOfSalvageName(name) !== undefined;
}

/** Returns the position of a salvage file's last operation, or undefined if the name is of another file. */
export function positionOfSalvageName(name: string): Position | undefined {
  return name.endsWith(NAME_ENDING) ? parsePosition(name.slice(0, -NAME_ENDING.length)) : undefined;
}

export function salvagedOperation(
  operation: Exclude<Operation, { kind: 'renew' }>,
  position: string,
  wallMs: number | null,
): SalvagedOperation {
  switch (operation.kind) {
    case 'put':
      return { position, wallMs, kind: 'put', ...documentOf(operation) };
    case 'delete':
      return { position, wallMs, kind: 'delete', key: operation.key };
    case 'answer':
    case 'epoch-begin':
    case 'epoch-end':
      return { position, wallMs, kind: operation.kind };
  }
}

export function salvageDamaged(path: string, what: string, cause?: unknown): ShiplogError {
  return new ShiplogError(
    'data-directory-invalid',
    `${path} is damaged: ${what}; none of its writes were applied. Use a backup of the file. ` +
      'If the node has kept its old data, `shiplog wal dump` can also print the writes from the old log',
    { cause },
  );
}

/** @throws ShiplogError `data-directory-invalid`, naming the file. */
export function parseSalvageHeader(path: string, line: string): SalvageHeader {
  const header = parseLine(path, 'the header', line);
  if (typeof header['format'] === 'number' && header['format'] > SALVAGE_FORMAT) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path} has format ${header['format']}, this version of Shiplog reads ${SALVAGE_FORMAT}: ` +
        'run the newer Shiplog that wrote it',
    );
  }
  if (!v.is(HEADER, header)) {
    throw salvageDamaged(
      path,
      `its first line is ${JSON.stringify(line.slice(0, 80))}, expected a header of format ${SALVAGE_FORMAT}`,
    );
  }
  salvageHistoryOf(path, header as SalvageHeader);
  return header as SalvageHeader;
}

/**
 * Returns the epoch history of the discarded log, from a salvage file's header.
 * @throws ShiplogError `data-directory-invalid` if the epochs do not form a valid history.
 */
export function salvageHistoryOf(path: string, header: SalvageHeader): EpochHistory {
  try {
    return new EpochHistory(header.epochs);
  } catch (error) {
    throw salvageDamaged(path, 'its header has an invalid epoch history', error);
  }
}

/**
 * Parses one of the lines after the header. `lineNumber` starts at 1.
 * @throws ShiplogError `data-directory-invalid`. Its message names the file and the line.
 */
export function parseSalvageLine(path: string, lineNumber: number, line: string): SalvageLine {
  const what = `line ${lineNumber}`;
  const document = parseLine(path, what, line);
  if (document['footer'] === true) {
    if (!v.is(FOOTER, document)) {
      throw salvageDamaged(path, `its footer is ${JSON.stringify(line.slice(0, 80))}`);
    }
    return { type: 'footer', footer: document };
  }
  if (!v.is(OPERATION, document)) {
    throw salvageDamaged(path, `${what} is ${JSON.stringify(line.slice(0, 80))}, expected an operation`);
  }
  return { type: 'operation', operation: document as SalvagedOperation };
}

function parseLine(path: string, what: string, line: string): Record<string, unknown> {
  try {
    const document = JSON.parse(line) as unknown;
    if (typeof document === 'object' && document !== null && !Array.isArray(document)) {
      return document as Record<string, unknown>;
    }
  } catch (error) {
    throw salvageDamaged(path, `${what} is no JSON: ${JSON.stringify(line.slice(0, 80))}`, error);
  }
  throw salvageDamaged(path, `${what} is ${JSON.stringify(line.slice(0, 80))}, expected a JSON object`);
}
