/** The checks of the pair after the load has stopped. Each throws if it fails. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { NodeStatus } from '../../../lib/protocol/status-document.ts';
import { eventually } from '../../integration/init/eventually.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { CACHE_PREFIX } from './bounded-cache.ts';
import { type Deployment, LONG_WAIT, urlOf } from './deployment.ts';

/** A node pauses long after a slow count of its keys. On a busy machine, its count can be minutes old. */
const UNTIL_RECOUNTED = { withinMs: 15 * 60_000, intervalMs: 5_000 };

/** @param outsideCacheCount the number of keys outside the bounded cache that do not expire soon. */
export async function checkExpiry(deployment: Deployment, outsideCacheCount: number): Promise<void> {
  for (const node of deployment.nodes) {
    await eventually(async () => {
      const lastingKeyCount = outsideCacheCount + (await deployment.liveKeyCount(CACHE_PREFIX));
      // This count includes expired keys until the primary has deleted them.
      const { keyCount: count } = await deployment.get<NodeStatus>(node, '/status?count=true');
      assert.equal(count, lastingKeyCount, `${node.name} has ${count} keys, expected ${lastingKeyCount}`);
      return true;
    }, UNTIL_RECOUNTED);
  }
}

export async function checkDigests(deployment: Deployment): Promise<void> {
  await deployment.shiplog(`verify ${deployment.nodes.map(urlOf).join(' ')}`);
}

/** Restores the archive on the workstation, and compares keys, values and deadlines with the primary's. */
export async function checkRestore(deployment: Deployment): Promise<void> {
  const { site } = deployment;
  await eventually(async () => {
    const { primary } = await deployment.untilReady();
    const { archive, positions } = await deployment.statusOf(primary);
    return archive?.position === positions.visible;
  }, LONG_WAIT);
  await deployment.shiplog(`export table.ndjson --url ${deployment.nodes.map(urlOf).join()}`);

  const { archive } = JSON.parse(readFileSync(join(site.home, 'shiplog-cluster/node1/node1.json'), 'utf8'));
  const key = deployment.isEncrypted ? '--archive-key-file shiplog-cluster/shared/archive-keys' : '';
  await site.type(`bin/shiplog restore --from '${archive}' ${key} restored`);
  const serve = [join(site.home, 'bin/shiplog'), 'serve', '--data-dir', join(site.home, 'restored')];
  await ServerProcess.start({
    command: [...site.workstation.launcher, ...serve],
    onSpawn: (child) => site.workbench.addProcess(child),
    isReady: () => site.type('curl -fsS http://127.0.0.1:4455/primary').then(() => true),
  });
  await site.type('bin/shiplog export restored.ndjson --url http://127.0.0.1:4455');

  const rows = rowsOf(join(site.home, 'table.ndjson'));
  assert.ok(rows.length > 0, 'the table is empty');
  assert.deepEqual(rowsOf(join(site.home, 'restored.ndjson')), rows);
}

/** Returns the lines of an export without its header and footer. */
function rowsOf(file: string): readonly string[] {
  return readFileSync(file, 'utf8').trimEnd().split('\n').slice(1, -1);
}
