/** `npm run bench:sizes`: times an operator's tasks on tables of several sizes, for docs/reference/large-stores.md. */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../../lib/base/errors.ts';
import { assertRealDisk, describeMachine } from '../machine.ts';
import { table, whole } from '../markdown.ts';
import { measureStep } from './measure-step.ts';
import { type SizesOptions, readOptions } from './options.ts';
import { Site } from './site.ts';

type Figures = ReadonlyMap<string, string>;

try {
  await measureSizes(readOptions());
} catch (error) {
  console.error(`npm run bench:sizes: ${messageOf(error)}`);
  process.exitCode = 1;
}

async function measureSizes(options: SizesOptions): Promise<void> {
  mkdirSync(options.dir, { recursive: true });
  assertRealDisk(options.dir);
  const { commit, description } = describeMachine(options.dir);
  console.log(`Commit ${commit}, ${description}`);
  const columns: Figures[] = [];
  for (const keys of options.keys) columns.push(await measureSize(keys, options));
  const labels = new Set(columns.flatMap((figures) => [...figures.keys()]));
  const rows = [...labels].map((label) => [label, ...columns.map((figures) => figures.get(label) ?? '')]);
  console.log(table(['sessions', ...options.keys.map(whole)], rows).join('\n'));
}

async function measureSize(keys: number, { dir, memory, steps, keep }: SizesOptions): Promise<Figures> {
  const figures = new Map<string, string>();
  const report = (label: string, figure: string): void => {
    figures.set(label, figure);
    console.error(`${new Date().toISOString()} ${whole(keys)} · ${label}: ${figure}`);
  };
  const folder = join(dir, `sizes-${keys}`);
  let site = new Site(folder);
  const close = async (): Promise<void> => {
    await site.close();
    if (!keep) rmSync(folder, { recursive: true, force: true });
  };
  const interrupt = (): void => void close().finally(() => process.exit(1));
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
  try {
    for (const [index, step] of steps.entries()) {
      if (step.startsEmpty === true) {
        await site.close();
        rmSync(folder, { recursive: true, force: true });
        site = new Site(folder);
      }
      if (step.startsEmpty === true || index === 0) await site.open(memory);
      const faults = await measureStep(step, { site, keys, report });
      if (faults.length === 0) continue;
      report(`${step.name}: FAILED`, faults.join('; '));
      process.exitCode = 1;
    }
  } finally {
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
    await close();
  }
  return figures;
}
