/**
 * Loads the web console's page and modules into a map, keyed by their paths below `/console/`. Requests are
 * served only from this map, so a request can never make the node read another file.
 *
 * In a git checkout the modules are TypeScript. Their types are stripped here, so no build step is needed.
 */
import { readFile } from 'node:fs/promises';
import { createRequire, stripTypeScriptTypes } from 'node:module';
import { join, posix } from 'node:path';
import { IS_CHECKOUT } from '../base/installation.ts';

/**
 * Matches an import or re-export, even across lines. It captures the text before the path, and the path
 * without its extension.
 */
const IMPORT = /^((?:import|export)\s[\w\s{},*$]*?\sfrom )['"](.+?)(?:\.[jt]s)?['"]/gm;
/** The package `diff` exports the files of its folder `libesm` under this path. */
const DIFF_MODULES = 'diff/lib/';

export async function readConsoleFiles(): Promise<ReadonlyMap<string, string>> {
  const files = new Map([
    ['index.html', await own('console/index.html')],
    ['console/style.css', await own('console/style.css')],
    ['console/collection.css', await own('console/collection.css')],
    ['uplot.css', await ofPackage('uplot', 'dist/uPlot.min.css')],
    ['uplot.js', await ofPackage('uplot', 'dist/uPlot.esm.js')],
  ]);
  // The loop adds to this set while it iterates, and so visits all transitive imports.
  const modules = new Set(['console/main']);
  for (const name of modules) {
    const source = await sourceOf(name);
    // The URLs are relative, because a proxy may serve the node under a path.
    const toRoot = `./${'../'.repeat(name.split('/').length - 1)}`;
    const linked = source.replaceAll(IMPORT, (_all, start: string, specifier: string) => {
      const imported = specifier.startsWith('.') ? posix.join(name, '..', specifier) : specifier;
      if (!files.has(`${imported}.js`)) modules.add(imported);
      return `${start}'${toRoot}${imported}.js'`;
    });
    files.set(`${name}.js`, linked);
  }
  return files;
}

async function sourceOf(name: string): Promise<string> {
  if (name.startsWith(DIFF_MODULES)) return ofPackage('diff', `libesm/${name.slice(DIFF_MODULES.length)}.js`);
  return IS_CHECKOUT ? stripTypeScriptTypes(await own(`${name}.ts`)) : own(`${name}.js`);
}

function own(path: string): Promise<string> {
  return readFile(new URL(`../${path}`, import.meta.url), 'utf8');
}

function ofPackage(name: string, path: string): Promise<string> {
  const manifest = createRequire(import.meta.url).resolve(`${name}/package.json`);
  return readFile(join(manifest, '..', path), 'utf8');
}
