/**
 * What draws on terminals. It is loaded when it is needed: most commands draw nothing, and it is a quarter of
 * what they would load.
 */
import { createRequire } from 'node:module';
import type { Writable } from 'node:stream';
import type * as CliProgress from 'cli-progress';
import type CliTable from 'cli-table3';

const load = createRequire(import.meta.url);

/** A bar that is gone when it has come to its end. */
export function newBar(stream: Writable, format: string): CliProgress.SingleBar {
  const { SingleBar } = load('cli-progress') as typeof CliProgress;
  return new SingleBar({ stream, format, hideCursor: true, clearOnComplete: true });
}

export function newTable(options: CliTable.TableConstructorOptions): CliTable.Table {
  const Table = load('cli-table3') as typeof CliTable;
  return new Table(options);
}
