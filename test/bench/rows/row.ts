/** A row is one benchmark, and fills the section with its heading, on one of the pages in ../pages.ts. */
import type { RoundOptions } from '../rounds.ts';
import type { Rig } from './rig.ts';

export interface RowsOptions extends RoundOptions {
  /** The length of a load that is repeated in rounds. */
  readonly seconds: number;
  /** The length of a sustained load, which runs once. */
  readonly durationS: number;
  readonly connections: number;
  /** Larger tables are multiples of this number. */
  readonly keys: number;
  readonly valueBytes: number;
  /** Data directories are made in here, and removed. */
  readonly directory: string;
  /** Replaces the default interval of nodes that archive. */
  readonly archiveIntervalMs?: number;
}

export interface RowReport {
  /** The section's lines, with method and figures. */
  readonly lines: readonly string[];
  /** The SVG files that the section shows, by file name. */
  readonly plots?: Readonly<Record<string, string>>;
}

export interface Row {
  readonly name: string;
  readonly heading: string;
  run(rig: Rig): Promise<RowReport>;
}
