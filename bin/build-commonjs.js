// @ts-check
/**
 * Converts the ES modules in dist/ to CommonJS, in dist/commonjs/. `bin/build` runs this script last.
 *
 * The copy is for Jest, for TypeScript's `commonjs` setting, and for Node.js before 20.19. Later versions of
 * Node.js, and bundlers, load the ES modules even for `require`, so a program has each class only once.
 */
import { copyFileSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { transform } from 'esbuild';

const SOURCE = process.argv[2] ?? 'dist';
const TARGET = join(SOURCE, 'commonjs');
/** Matches what no program imports: the browser's console, the command line, and the code that only it uses. */
const UNEXPORTED = /^(console|cli|tools|redis\/(server|import|export))\//;
/** Matches the modules that run as programs of their own, in a thread or a child process. */
const PROGRAMS = /\/(sqlite-worker|trailer-worker|node-main)\./;

for (const name of readdirSync(SOURCE, { recursive: true, encoding: 'utf8' })) {
  if (UNEXPORTED.test(name) || PROGRAMS.test(name) || !/\.(js|d\.ts)$/.test(name)) continue;
  const [source, target] = [join(SOURCE, name), join(TARGET, name)];
  mkdirSync(dirname(target), { recursive: true });
  if (name.endsWith('.d.ts')) copyFileSync(source, target);
  else writeFileSync(target, await toCommonJs(source, target));
}
writeFileSync(join(TARGET, 'package.json'), '{ "type": "commonjs", "sideEffects": false }\n');

/**
 * @param {string} source the path of an ES module.
 * @param {string} target the path that the CommonJS copy will have.
 */
async function toCommonJs(source, target) {
  const text = readFileSync(source, 'utf8');
  const banner = ["'use strict';", ...(text.includes('import.meta') ? importMetaOf(source, target) : [])];
  const { code } = await transform(text, {
    sourcefile: source,
    format: 'cjs',
    platform: 'node',
    banner: banner.join('\n'),
    define: { 'import.meta': 'importMeta' },
    // This setting turns `import()` into `require`. Jest refuses `import()` unless it gets a flag.
    supported: { 'dynamic-import': false },
  });
  return code;
}

/**
 * Returns code that defines a stand-in for `import.meta`, which CommonJS lacks. The stand-in describes the
 * original ES module, so the copy finds the files beside the original, such as the program of a thread.
 * @param {string} source
 * @param {string} target
 */
function importMetaOf(source, target) {
  const original = JSON.stringify(relative(dirname(target), source));
  return [
    `const importMeta = { filename: require('node:path').join(__dirname, ${original}) };`,
    "importMeta.dirname = require('node:path').dirname(importMeta.filename);",
    "importMeta.url = require('node:url').pathToFileURL(importMeta.filename).href;",
  ];
}
