import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import Database from 'better-sqlite3';
import { requestIdsOf } from '../../lib/http/request/request-ids.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';

/** Release 0.11 has stored the two sets of the last test here, under the hashes of their idempotency keys. */
const FIXTURE = new URL('../fixtures/hashed-request-ids', import.meta.url);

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
    expect(await storedIdsOf(primary)).to.include(requestIdsOf('client-1').requestId);
  });

  it('is recognized in the data of a release that stored it under its hash', async () => {
    cpSync(FIXTURE, join(cluster.directory, 'node'), { recursive: true });
    // The records must not age with the fixture.
    new Database(join(cluster.directory, 'node/gen-000001/store.sqlite'))
      .exec(`UPDATE answers SET wall_ms = ${Number.MAX_SAFE_INTEGER}`)
      .close();
    const node = await cluster.start('node');
    expect(await set(node, 'plain', 'client-1')).to.equal('200 "1.daa8-2" again');
    expect(await set(node, 'timed?ttl=1h', 'client-2')).to.equal('200 "1.daa8-4" again');
  });
});
