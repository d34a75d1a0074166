/**
 * `shiplog` for a run of many tests: a checkout whose `lib/` is bundled into four files, with what V8 has
 * compiled of them. A node starts from it in less than half of the processor time, which is most of what
 * tests with real nodes take.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { bundleSources } from './bundle-sources.ts';
import { PROGRAM_VARIABLE } from './program.ts';
import { startLoneNode } from './start-lone-node.ts';

const ROOT = join(import.meta.dirname, '../..');
/** With this flag of the launcher, V8 rejects the cached code of Node's own modules, in each process and thread. */
const HEAP_FLAG = / --heap-growing-percent=\d+/;

/**
 * It is there until this process ends.
 * @param hasRealHeap false if a fast start matters more than how fast the heap of a real node grows.
 * @returns the environment variables by which tests find it.
 */
export async function bundleProgram({
  hasRealHeap,
}: {
  readonly hasRealHeap: boolean;
}): Promise<Readonly<Record<string, string>>> {
  const directory = mkdtempSync(join(tmpdir(), 'shiplog-program-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  for (const name of ['bin', 'package.json']) {
    cpSync(join(ROOT, name), join(directory, name), { recursive: true });
  }
  const launcher = join(directory, 'bin/shiplog');
  if (!hasRealHeap) writeFileSync(launcher, readFileSync(launcher, 'utf8').replace(HEAP_FLAG, ''));
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  bundleSources(ROOT, directory);
  // Nodes serve the console from its sources, and the OpenAPI description from the docs. `shiplog init`
  // copies files from config.
  for (const folder of [
    'lib/console',
    'lib/client',
    'lib/protocol',
    'lib/redis',
    'lib/base',
    'lib/env',
    'docs',
    'config',
  ]) {
    symlinkSync(join(ROOT, folder), join(directory, folder));
  }

  const variables = { [PROGRAM_VARIABLE]: directory, NODE_COMPILE_CACHE: join(directory, 'cache') };
  // What is compiled is kept when a process ends by itself, which nodes in tests seldom do.
  const first = await startLoneNode({
    program: launcher,
    dataDirectory: join(directory, 'first-start'),
    variables,
  });
  if ((await first.stop()) !== 0) {
    throw new Error(`the bundled program does not stop as it should: ${first.stderr}`);
  }
  return variables;
}
