import { join } from 'node:path';
import { expect } from 'chai';
import Database from 'better-sqlite3';
import { requestIdsOf } from '../../lib/http/request/request-ids.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { checkOut, isInHistory, releases } from '../support/previous-version.ts';
import { skipNaming } from '../support/requires.ts';

/** This release looks up idempotency keys only by their hash. */
const EARLIER = releases().find(({ version }) => version === '0.11.0')!;

/** Sends a set with an idempotency key, and describes the answer. */
async function set(node: NodeProcess, path: string, key: string, body = 'wört'): Promise<string> {
  const response = await fetch(`${node.url}/set/${path}`, {
    method: 'POST',
    headers: { 'idempotency-key': key },
    body,
  });
  await response.text();
  const replay = response.headers.has('shiplog-replayed') ? ' again' : '';
  return `${response.status} ${response.headers.get('etag')}${replay}`;
}

async function storedIdsOf(node: NodeProcess): Promise<string[]> {
  const path = await node.databasePath();
  await node.stop();
  const database = new Database(path, { readonly: true });
  try {
    return database.prepare<[], string>('SELECT lower(hex(request_id)) FROM answers').pluck().all();
  } finally {
    database.close();
  }
}

describe('a set with an idempotency key that ends in a count', () => {
  let cluster: TestCluster;

  beforeEach(async () => {
    cluster = await TestCluster.create();
  });
  afterEach(() => cluster.dispose());

  it('is written once, at every ack level and through any node, and is stored under an ordered id', async () => {
    const [primary, replica] = await cluster.startPair();
    await eventually(async () => (await set(primary, 'ready?ack=1', 'ready')).startsWith('200'));
    const first = await set(primary, 'k?ttl=1h', 'client-1');
    await primary.set('k', 'newer');
    for (const ack of ['memory', 'local', '1', 'step']) {
      expect(await set(replica, `k?ttl=1h&ack=${ack}`, '"client-1"'), ack).to.equal(`${first} again`);
    }
    expect(await set(primary, 'k?ttl=1h', 'client-1', 'another value')).to.equal('422 null');
    expect(await primary.get('k')).to.equal('newer');

    const together = await Promise.all(Array.from({ length: 20 }, () => set(primary, 'j', 'client-2')));
    expect(together.filter((answer) => !answer.endsWith('again'))).to.have.length(1);
    expect(await storedIdsOf(primary)).to.include(requestIdsOf('client-1', 'ordered').requestId);
  });

  it('is recognized by both releases while the cluster has a member of an earlier one', async function () {
    if (!isInHistory(EARLIER)) {
      skipNaming(this, `needs commit ${EARLIER.commit}, which a shallow clone lacks`);
    }
    const old = await cluster.start('old', {}, checkOut(EARLIER, join(cluster.directory, 'earlier')));
    const fresh = await cluster.start('new', { follow: old.url });
    await eventually(async () => (await set(old, 'ready?ack=1', 'ready')).startsWith('200'));
    const paths = ['plain', 'timed?ttl=1h'];
    const byOld = [await set(old, paths[0]!, 'client-1'), await set(old, paths[1]!, 'client-2')];

    await eventually(() => fresh.promote());
    expect(await set(fresh, paths[0]!, 'client-1')).to.equal(`${byOld[0]} again`);
    expect(await set(fresh, paths[1]!, 'client-2')).to.equal(`${byOld[1]} again`);
    const byNew = await set(fresh, 'later', 'client-3');

    await eventually(() => old.promote());
    expect(await set(old, 'later', 'client-3')).to.equal(`${byNew} again`);
  });
});
