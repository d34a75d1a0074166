import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { IS_BUNDLED } from '../../../support/program.ts';
import { SHIPLOG } from './spawn-node.ts';
import { PREFIX } from './workbench.ts';

/** The half of the program that only `serve` loads. */
const SERVED_NODE = new URL('../../../../lib/daemon/start-served-node.ts', import.meta.url);
/**
 * Loads what the threads of the store load, in one that ends at once. What is imported here is imported
 * there, too.
 */
const STORE_THREAD = `data:text/javascript,
  import { isMainThread } from 'node:worker_threads';
  import { StoreThread } from '${new URL('../../../../lib/storage/sqlite/store-thread.ts', import.meta.url).href}';
  if (isMainThread) await new StoreThread('cache').close();
`;

let directory: string | undefined;

/**
 * Environment for nodes that start again and again: Node keeps what it compiled in a directory, which
 * halves the time of a start. A process writes it when it exits by itself, which nodes here seldom do, so
 * it is filled first, once for all rows. A bundled program brings one.
 */
export function withCompileCache(nodeEnvironment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  if (IS_BUNDLED) return nodeEnvironment;
  directory ??= fillDirectory();
  return { ...nodeEnvironment, NODE_COMPILE_CACHE: directory };
}

function fillDirectory(): string {
  const filled = mkdtempSync(join(tmpdir(), `${PREFIX}${process.pid}-cache-`));
  process.once('exit', () => rmSync(filled, { recursive: true, force: true }));
  const [node, ...args] = SHIPLOG;
  execFileSync(node, [`--import=${SERVED_NODE.href}`, `--import=${STORE_THREAD}`, ...args, '--version'], {
    env: { ...process.env, NODE_COMPILE_CACHE: filled },
    stdio: 'ignore',
  });
  return filled;
}
