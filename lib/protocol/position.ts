/**
 * A position such as `1.c04d-42` consists of the epoch's number, the epoch's tag and an LSN. Headers, ETags,
 * the command line and log messages all use this form. Clients treat it as opaque.
 */
export interface Position {
  readonly epochNumber: number;
  /** First four hex digits of the epoch's 128-bit id. */
  readonly epochTag: string;
  readonly lsn: number;
}

/** The position before the first operation of any history, e.g. of a node that has no data yet. */
export const POSITION_ZERO: Position = { epochNumber: 0, epochTag: '0000', lsn: 0 };

const POSITION_PATTERN = /^(0|[1-9]\d{0,14})\.([0-9a-f]{4})-(0|[1-9]\d{0,14})$/;

export function formatPosition(position: Position): string {
  return `${position.epochNumber}.${position.epochTag}-${position.lsn}`;
}

/** Returns undefined if the text is not a valid position. */
export function parsePosition(text: string): Position | undefined {
  const match = POSITION_PATTERN.exec(text);
  if (match === null) return undefined;
  return { epochNumber: Number(match[1]), epochTag: match[2]!, lsn: Number(match[3]) };
}

/**
 * Returns true if a write at `position` may have come after `other`. A failover can reuse LSNs, so the epoch decides
 * first.
 */
export function isLater(position: Position, other: Position): boolean {
  if (position.epochNumber !== other.epochNumber) return position.epochNumber > other.epochNumber;
  return position.lsn > other.lsn || position.epochTag !== other.epochTag;
}

export function epochTagOf(epochId: string): string {
  return epochId.slice(0, 4);
}
