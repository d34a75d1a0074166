/** One history of the log from LSN 1, as the second decoder has read it from the nodes' disks. */
import type { DecodedFrame } from '../../../support/second-decoder.ts';
import { labelOf } from '../value-label.ts';

export interface TableRow {
  readonly value: string;
  readonly lsn: number;
  readonly expiresAtMs: number | null;
}

export type Table = Map<string, TableRow>;

export interface Branches {
  readonly surviving: Branch;
  /** Every history that a disk has held, also the surviving one. */
  readonly all: readonly Branch[];
}

export class Branch {
  readonly frames: readonly DecodedFrame[];

  constructor(frames: readonly DecodedFrame[]) {
    this.frames = frames;
  }

  get endLsn(): number {
    return this.frames.at(-1)?.lastLsn ?? 0;
  }

  /** Returns the id of the epoch in which `lsn` was written, or undefined if the branch ends before it. */
  epochIdAt(lsn: number): string | undefined {
    if (lsn > this.endLsn) return undefined;
    return this.frames
      .filter(({ firstLsn }) => firstLsn <= lsn)
      .flatMap(({ operations: [first] }) => (first?.kind === 'epoch-begin' ? [first.epochId] : []))
      .at(-1);
  }

  /** Returns the LSN before the first frame that comes after `afterLsn` and is later than `wallMs`. */
  lsnAtTime(wallMs: number, afterLsn = 0): number {
    const later = this.frames.find((frame) => frame.firstLsn > afterLsn && frame.wallMs > wallMs);
    return later === undefined ? this.endLsn : later.firstLsn - 1;
  }

  tableAt(throughLsn: number): Table {
    const table: Table = new Map();
    for (const { firstLsn, operations } of this.frames) {
      for (const [index, operation] of operations.entries()) {
        const lsn = firstLsn + index;
        if (lsn > throughLsn) return table;
        if (operation.kind === 'delete') table.delete(operation.key);
        if (operation.kind !== 'put') continue;
        table.set(operation.key, {
          value: labelOf(operation.value),
          lsn,
          expiresAtMs: operation.expiresAtMs ?? null,
        });
      }
    }
    return table;
  }
}
