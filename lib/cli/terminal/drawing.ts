/**
 * Loads the libraries for progress bars and tables on first use, to speed up start-up. Most commands draw
 * nothing, and these libraries would be a quarter of the code that they load.
 */
import { createRequire } from 'node:module';
import type { Writable } from 'node:stream';
import type * as CliProgress from 'cli-progress';
import type CliTable from 'cli-table3';

const load = createRequire(import.meta.url);

/** Creates a progress bar that disappears when it completes. */
export function newBar(stream: Writable, format: string): CliProgress.SingleBar {
  const { SingleBar } = load('cli-progress') as typeof CliProgress;
  return new SingleBar({ stream, format, hideCursor: true, clearOnComplete: true });
}

export function newTable(options: CliTable.TableConstructorOptions): CliTable.Table {
  const Table = load('cli-table3') as typeof CliTable;
  return new Table(options);
}
