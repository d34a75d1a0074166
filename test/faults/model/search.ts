/** Runs one exhaustive search: Spin turns the model into a C program, which visits every state. */
import { execFile } from 'node:child_process';
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

/** README.md describes the variants. */
const VARIANTS = ['ROLLBACK', 'READ_FIRST', 'EARLY', 'INSTANT_SYNC'] as const;
const COMPILER_FLAGS = ['-w', '-DSAFETY', '-DNOREDUCE', '-DNOFAIR', '-DNOBOUNDCHECK', '-DMEMLIM=2800'];

export interface Search {
  readonly name: string;
  readonly story: string;
  /** The name of the model's file. Default: `failover`. */
  readonly model?: 'cache-leases';
  /** Each of the three bounds is 2 by default. */
  readonly nodes?: 2 | 3;
  readonly writes?: number;
  readonly epochs?: number;
  readonly variants?: readonly (typeof VARIANTS)[number][];
  /** The safeguard of state.pml that a mutant lacks. */
  readonly without?: string;
  /** The harm of judge.pml that the search must find. Without it, the search must find none. */
  readonly harm?: string;
  /** To save time, the test suite leaves this search to `npm run model`. */
  readonly isOnDemand?: boolean;
}

export interface SearchResult {
  readonly harm: string | undefined;
  readonly stateCount: number;
  /** The shortest way to the harm, if it was asked for. */
  readonly trace: string | undefined;
}

/** @throws Error if a tool fails, or the search ends before it has seen all states. */
export async function runSearch(search: Search, { wantsTrace = false } = {}): Promise<SearchResult> {
  const cwd = await mkdtemp(join(tmpdir(), 'shiplog-model-'));
  const run = async (program: string, ...args: string[]): Promise<string> =>
    (await promisify(execFile)(program, args, { cwd })).stdout;
  try {
    await cp(import.meta.dirname, cwd, { recursive: true });
    const definitions = definitionsOf(search);
    const file = `${search.model ?? 'failover'}.pml`;
    await run('spin', ...definitions, '-a', file);
    const order = wantsTrace ? ['-DBFS'] : [];
    // For the other searches, optimizing the program would take longer than the search.
    const isLarge = search.nodes === 3 || (search.model === 'cache-leases' && search.harm === undefined);
    await run('gcc', ...COMPILER_FLAGS, ...order, isLarge ? '-O2' : '-O0', '-o', 'pan', 'pan.c');
    const report = await run('./pan', '-E', '-n', '-m1000000', isLarge ? '-w24' : '-w20');
    const harm = harmIn(report);
    const hasTrace = wantsTrace && harm !== undefined;
    return {
      harm,
      stateCount: Number(/(\S+) states, stored/.exec(report)?.[1]),
      trace: hasTrace ? await run('spin', ...definitions, '-t', '-T', '-B', file) : undefined,
    };
  } finally {
    await rm(cwd, { recursive: true });
  }
}

function definitionsOf(search: Search): readonly string[] {
  const { nodes = 2, writes = 2, epochs = 2, variants = [], without = 'NONE', harm } = search;
  return [
    `-DNODES=${nodes}`,
    `-DWRITES=${writes}`,
    `-DEPOCHS=${epochs}`,
    `-DMUTANT=${without}`,
    ...VARIANTS.map((variant) => `-D${variant}=${Number(variants.includes(variant))}`),
    ...(harm === undefined ? [] : [`-DHARM=${harm}`]),
  ];
}

function harmIn(report: string): string | undefined {
  const harm = /assertion violated\W+(\w+)/.exec(report)?.[1];
  const isComplete =
    report.includes('errors: 0') && !/not completed|too small|MEMLIM|out of memory/i.test(report);
  if (harm === undefined && !isComplete) throw new Error(`the search has not seen all states:\n${report}`);
  return harm;
}
