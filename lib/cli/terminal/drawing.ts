/**
 * Loads the libraries for progress bars and tables only when they are first used, so that commands start
 * faster. Most commands draw nothing. For them, these libraries would be a quarter of all the code loaded.
 */
import type { Writable } from 'node:stream';
import type * as CliProgress from 'cli-progress';
import type CliTable from 'cli-table3';
import { loadPackage } from '../../env/load-package.ts';

/** Creates a progress bar that disappears when it completes. */
export function newBar(stream: Writable, format: string): CliProgress.SingleBar {
  const { SingleBar } = loadPackage('cli-progress') as typeof CliProgress;
  return new SingleBar({ stream, format, hideCursor: true, clearOnComplete: true });
}

export function newTable(options: CliTable.TableConstructorOptions): CliTable.Table {
  const Table = loadPackage('cli-table3') as typeof CliTable;
  return new Table(options);
}
