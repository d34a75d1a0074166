/**
 * The program of a worker as one file, which starts in a third of the time that its modules take. A mutant's
 * edits are made on the way: one that does not fit exactly once is an error, since a mutant must not become
 * harmless unnoticed.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Plugin, build } from 'esbuild';
import { applyEdit } from './mutants/apply-edit.ts';
import type { Edit, Mutant } from './mutants/mutant.ts';

const ROOT = join(import.meta.dirname, '../..');
/** Bundled packages ask for Node's modules by `require`, which a module does not have. */
const REQUIRE =
  "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);";

let directory: string | undefined;
/** Each program is built once. A second build would rewrite the file while a worker is reading it. */
const programs = new Map<Mutant | undefined, Promise<string>>();

/**
 * @returns the path of the program, which is there until this process ends.
 * @throws Error where the mutant does not fit.
 */
export function workerProgram(mutant?: Mutant): Promise<string> {
  const program = programs.get(mutant) ?? bundle(mutant?.name ?? 'worker', mutant?.edits);
  programs.set(mutant, program);
  return program;
}

async function bundle(name: string, edits: readonly Edit[] = []): Promise<string> {
  if (directory === undefined) {
    const made = mkdtempSync(join(tmpdir(), 'shiplog-simulation-'));
    process.once('exit', () => rmSync(made, { recursive: true, force: true }));
    directory = made;
  }
  const outfile = join(directory, `${name}.js`);
  await build({
    entryPoints: [join(import.meta.dirname, 'worker.ts')],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    banner: { js: REQUIRE },
    external: ['better-sqlite3'],
    // It speaks as a checkout does.
    define: { 'import.meta.filename': '"worker.ts"' },
    minifyWhitespace: true,
    logLevel: 'silent',
    plugins: edits.length === 0 ? [] : [mutation(name, edits)],
  });
  return outfile;
}

function mutation(mutant: string, edits: readonly Edit[]): Plugin {
  const editsOf = Map.groupBy(edits, ({ file }) => join(ROOT, 'lib', file));
  return {
    name: 'mutation',
    setup: ({ onLoad }) => {
      onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const own = editsOf.get(path);
        return (
          own && {
            contents: own.reduce((text, edit) => applyEdit(text, edit, mutant), readFileSync(path, 'utf8')),
            loader: 'ts',
          }
        );
      });
    },
  };
}
