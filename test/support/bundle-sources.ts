/** Bundles the command and its threads. They then start without stripping types and resolving hundreds of modules. */
import { cpSync, globSync, symlinkSync } from 'node:fs';
import { basename, join } from 'node:path';
import { buildSync } from 'esbuild';

/** A script has none of its own. */
const IMPORT_META = {
  'import.meta.filename': '__filename',
  'import.meta.dirname': '__dirname',
  'import.meta.url': '__fileUrl',
} as const;
/** Modules are strict. */
const HEAD = "'use strict'; const __fileUrl = require('node:url').pathToFileURL(__filename).href;";

/**
 * @param checkout has the sources, of this version or of a release.
 * @param target gets the bundles in its `lib/cli`, where `bin/shiplog` finds them. It may be `checkout` itself.
 */
export function bundleSources(checkout: string, target: string): void {
  const outdir = join(target, 'lib/cli');
  // The program looks for its threads, and for Lua's shims, beside its own file.
  const entries = [
    'lib/cli/main.ts',
    ...globSync('lib/**/{sqlite,trailer,script}-worker.ts', { cwd: checkout }),
  ];
  buildSync({
    absWorkingDir: checkout,
    entryPoints: entries,
    entryNames: '[name]',
    outdir,
    outExtension: { '.js': '.cjs' },
    bundle: true,
    minifyWhitespace: true,
    minifySyntax: true,
    platform: 'node',
    format: 'cjs',
    external: ['better-sqlite3', 'ioredis', 'lua-redis-wasm'],
    // Early releases import the metrics library by its former name.
    alias: { 'prom-client': '@prometheus-io/client' },
    define: { ...IMPORT_META },
    banner: { js: HEAD },
  });
  for (const entry of entries) {
    cpSync(join(import.meta.dirname, 'cached-script.ts'), join(outdir, basename(entry)));
  }
  for (const shims of globSync('lib/**/lua/shims', { cwd: checkout })) {
    symlinkSync(join(checkout, shims), join(outdir, 'shims'));
  }
}
