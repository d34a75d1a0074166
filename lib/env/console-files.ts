/**
 * Loads the web console's page and modules into a map, keyed by their paths below `/console/`. Requests are
 * served only from this map, so a request can never make the node read another file.
 *
 * In a git checkout the modules are TypeScript. Their types are stripped here, so no build step is needed.
 */
import { readFile } from 'node:fs/promises';
import { createRequire, stripTypeScriptTypes } from 'node:module';
import { posix } from 'node:path';
import { IS_CHECKOUT } from '../base/installation.ts';

/**
 * Matches an import or re-export such as `import { a } from './b.ts'`, even across several lines. It captures
 * the text before the path, and the path without its extension.
 */
const IMPORT = /^((?:import|export)\s[\w\s{},*$]*?\sfrom )['"](.+?)(?:\.[jt]s)?['"]/gm;

export async function readConsoleFiles(): Promise<ReadonlyMap<string, string>> {
  const own = (path: string): Promise<string> => readFile(new URL(`../${path}`, import.meta.url), 'utf8');
  const ofUplot = (name: string): Promise<string> =>
    readFile(createRequire(import.meta.url).resolve(`uplot/dist/${name}`), 'utf8');
  const files = new Map([
    ['index.html', await own('client/console/index.html')],
    ['client/console/style.css', await own('client/console/style.css')],
    ['uplot.css', await ofUplot('uPlot.min.css')],
    ['uplot.js', await ofUplot('uPlot.esm.js')],
  ]);
  // The loop below adds each imported module to this set while iterating, so it visits all transitive
  // imports.
  const modules = new Set(['client/console/main']);
  for (const name of modules) {
    const source = IS_CHECKOUT ? stripTypeScriptTypes(await own(`${name}.ts`)) : await own(`${name}.js`);
    const linked = source.replaceAll(IMPORT, (_all, start: string, specifier: string) => {
      const imported = specifier.startsWith('.') ? posix.join(name, '..', specifier) : specifier;
      if (!files.has(`${imported}.js`)) modules.add(imported);
      return `${start}'/console/${imported}.js'`;
    });
    files.set(`${name}.js`, linked);
  }
  return files;
}
