/**
 * Runs the script that lies beside it, with what V8 has compiled of it. `bundle-sources.ts` copies this file
 * to where the program begins: Node's own cache has only what is compiled while a module loads, and no
 * function that is called later.
 */
import {
  accessSync,
  chmodSync,
  constants,
  existsSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { cachedDataVersionTag } from 'node:v8';
import { Script } from 'node:vm';
import { threadId } from 'node:worker_threads';

const here = import.meta.filename;
const filename = here.replace(/\.ts$/, '.cjs');
// V8 rejects code that it has compiled under other flags.
const cacheFile = `${filename}.${cachedDataVersionTag()}.cache`;
const cachedData = existsSync(cacheFile) ? readFileSync(cacheFile) : undefined;
const script = new Script(
  `(function (require, __filename, __dirname) {${readFileSync(filename, 'utf8')}\n})`,
  { filename, ...(cachedData !== undefined && { cachedData }) },
);
(script.runInThisContext() as (...modules: readonly unknown[]) => void)(
  createRequire(here),
  here,
  import.meta.dirname,
);
// The first one has called most of what the others will.
if (cachedData === undefined) process.once('exit', writeCache);

function writeCache(): void {
  try {
    accessSync(import.meta.dirname, constants.W_OK);
  } catch {
    // A service may not write to its program's folder.
    return;
  }
  // Several processes may write the cache at once, while others read it.
  const draft = `${cacheFile}.${process.pid}.${threadId}`;
  writeFileSync(draft, script.createCachedData());
  // A node's umask would close the file to the tests that run the program as another user.
  chmodSync(draft, 0o644);
  renameSync(draft, cacheFile);
}
