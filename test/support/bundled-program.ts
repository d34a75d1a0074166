/**
 * `shiplog` for a run of many tests: a checkout whose `lib/` is bundled into two files, with what V8 has
 * compiled of them. A node starts from it in less than half of the processor time, which is most of what
 * tests with real nodes take.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import { PROGRAM_VARIABLE } from './program.ts';
import { startLoneNode } from './start-lone-node.ts';

const ROOT = join(import.meta.dirname, '../..');
const STORE_WORKER = 'lib/storage/sqlite/sqlite-worker.ts';
/**
 * A node looks for the worker of the store beside its own file. Mocha's processes get a second copy
 * (bundled-threads.ts), because they run with other flags of V8, which would reject the nodes' cached code.
 */
const ENTRIES = {
  main: 'lib/cli/main.ts',
  'sqlite-worker': STORE_WORKER,
  'sqlite-worker-in-test': STORE_WORKER,
} as const;
/** With this flag of the launcher, V8 rejects the cached code of Node's own modules, in each process and thread. */
const HEAP_FLAG = / --heap-growing-percent=\d+/;
/** The gateway's Lua thread runs from its source, because it loads files that lie beside its modules. */
const SCRIPT_WORKER = join(ROOT, 'lib/evaluator/run/script-worker.ts');
/** A script has none of its own. */
const IMPORT_META = {
  'import.meta.filename': '__filename',
  'import.meta.dirname': '__dirname',
  'import.meta.url': '__fileUrl',
} as const;
/** Modules are strict. */
const HEAD = "'use strict'; const __fileUrl = require('node:url').pathToFileURL(__filename).href;";

/**
 * It is there until this process ends.
 * @param isQuick true if a fast start matters more than the heap settings of a real node.
 * @returns the environment variables by which tests find it.
 */
export async function bundleProgram({
  isQuick,
}: {
  readonly isQuick: boolean;
}): Promise<Readonly<Record<string, string>>> {
  const directory = mkdtempSync(join(tmpdir(), 'shiplog-program-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  for (const name of ['bin', 'package.json']) {
    cpSync(join(ROOT, name), join(directory, name), { recursive: true });
  }
  const launcher = join(directory, 'bin/shiplog');
  if (isQuick) writeFileSync(launcher, readFileSync(launcher, 'utf8').replace(HEAP_FLAG, ''));
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  const outdir = join(directory, 'lib/cli');
  await build({
    absWorkingDir: ROOT,
    entryPoints: { ...ENTRIES },
    outdir,
    outExtension: { '.js': '.cjs' },
    bundle: true,
    minifyWhitespace: true,
    minifySyntax: true,
    platform: 'node',
    format: 'cjs',
    external: ['better-sqlite3', 'ioredis'],
    define: { ...IMPORT_META },
    banner: { js: HEAD },
  });
  for (const name of Object.keys(ENTRIES)) {
    cpSync(join(import.meta.dirname, 'cached-script.ts'), join(outdir, `${name}.ts`));
  }
  writeFileSync(join(outdir, 'script-worker.ts'), `import ${JSON.stringify(SCRIPT_WORKER)};\n`);
  // Nodes serve the console from its sources, and the OpenAPI description from the docs. `shiplog init`
  // copies files from config.
  for (const folder of [
    'lib/console',
    'lib/client',
    'lib/protocol',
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
