import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { expect } from 'chai';
import { type Client, PreconditionFailed, connect } from '../../lib/client/index.ts';
import { ShiplogClient, openAccess } from '../../lib/client/node-index.ts';
import { openReplica } from '../../lib/embedded/open-replica.ts';
import { rejectionOf } from '../env/rejection.ts';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';

const EVERY_BYTE = Uint8Array.from({ length: 256 }, (_, byte) => byte);
const BINARY = Uint8Array.of(0xff, 0x00);
const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Returns the first items, and ends the iteration. */
async function take<Item>(items: AsyncIterable<Item>, count = Infinity): Promise<Item[]> {
  const taken: Item[] = [];
  for await (const item of items) {
    if (taken.push(item) === count) break;
  }
  return taken;
}

describe('the client, with values that are bytes,', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let db: Client;
  let paths: string[];

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('primary');
  });
  beforeEach(() => {
    paths = [];
    db = connect(node.url, { fetch: (url, init) => (paths.push(new URL(url).pathname), fetch(url, init)) });
  });
  after(() => cluster.dispose());

  it('keeps the bytes of a single call, whatever its key and options', async () => {
    const large = new Uint8Array(300_001).map((_, index) => 7 * index);
    const expires = '2099-01-01T00:00:00.000Z';
    for (const value of [
      EVERY_BYTE,
      large,
      utf8('\ufeffä'),
      new Uint8Array(0),
      EVERY_BYTE.subarray(200, 203),
    ]) {
      await db.set('single', value);
      expect(await db.getBytes('single')).to.deep.equal(value);
      const { position } = await db.set('..', value, { expires });
      expect(await db.entryBytes('..')).to.deep.equal({ value, position, expires });
    }
    expect(await db.getBytes('missing')).to.equal(undefined);
    expect(await rejectionOf(db.set('single', BINARY, { ifAbsent: true }))).to.be.instanceOf(
      PreconditionFailed,
    );
  });

  it('keeps every single byte when calls share their requests', async () => {
    const values = Array.from(EVERY_BYTE, (byte) => Uint8Array.of(byte));
    await Promise.all(values.map((value, index) => db.set(`byte/${index}`, value)));
    const keys = [...values.map((_, index) => `byte/${index}`), 'missing'];
    expect(await Promise.all(keys.map((key) => db.getBytes(key)))).to.deep.equal([...values, undefined]);
    expect(paths).to.deep.equal(['/batch', '/mget']);
  });

  it('writes the bytes as they were at the call, also those of another realm', async () => {
    const reused = runInNewContext('Uint8Array.of(0xff, 0x00)') as Uint8Array;
    const writes = [db.set('reused/1', reused), db.batch([{ set: 'reused/2', value: reused, ttl: '1h' }])];
    reused.fill(0x80);
    await Promise.all(writes);
    expect([await db.getBytes('reused/1'), await db.getBytes('reused/2')]).to.deep.equal([BINARY, BINARY]);
  });

  it('refuses arrays of other types', async () => {
    for (const value of [new ArrayBuffer(2), Uint16Array.of(1), [1, 2]]) {
      expect(await rejectionOf(db.set('other', value as never))).to.include({ code: 'bad-request' });
    }
  });

  it('lists, watches and updates text and binary values as bytes', async () => {
    await db.batch([
      { set: 'mixed/a', value: 'ä' },
      { set: 'mixed/b', value: BINARY },
    ]);
    const listed = await take(db.listBytes({ prefix: 'mixed/' }));
    expect(listed.map(({ key, value }) => [key, value])).to.deep.equal([
      ['mixed/a', utf8('ä')],
      ['mixed/b', BINARY],
    ]);
    const after = db.position;
    await db.updateBytes('mixed/b', (value) => value!.toReversed());
    await db.updateBytes('mixed/a', (value) => Uint8Array.of(...value!, 0x21));
    await db.del('mixed/b');
    const changes = await take(db.watchBytes({ prefix: 'mixed/', after }), 3);
    expect(changes.map(({ position: _position, ...change }) => change)).to.deep.equal([
      { key: 'mixed/b', value: Uint8Array.of(0x00, 0xff) },
      { key: 'mixed/a', value: utf8('ä!') },
      { key: 'mixed/b', deleted: 'request' },
    ]);
  });

  it('names the key in every call for text, and lets the other calls of the turn succeed', async () => {
    const { position: after } = await db.set('text/a', 'text');
    await db.set('text/b', BINARY);
    const [text, ...failures] = await Promise.all([
      db.get('text/a'),
      rejectionOf(db.get('text/b')),
      rejectionOf(db.entry('text/b')),
      rejectionOf(db.update('text/b', () => 'damaged')),
      rejectionOf(take(db.list({ prefix: 'text/' }))),
      rejectionOf(take(db.watch({ prefix: 'text/', after: after! }), 1)),
    ]);
    expect(text).to.equal('text');
    for (const failure of failures) {
      expect(failure).to.deep.include({ code: 'binary-value', extra: { key: 'text/b' } });
      expect(String(failure)).to.include('getBytes');
    }
    expect(await db.getBytes('text/b')).to.deep.equal(BINARY);
    expect(await take(db.keys({ prefix: 'text/' }))).to.deep.equal(['text/a', 'text/b']);
  });

  it('has the same calls for a single node', async () => {
    const access = openAccess();
    try {
      const single = new ShiplogClient({ ...access, url: node.url });
      const { position } = await single.set('admin', BINARY);
      expect(await single.getBytes('admin')).to.deep.equal({ value: BINARY, position });
      expect(await rejectionOf(single.get('admin'))).to.include({ code: 'binary-value' });
      const { keys } = await single.keys({ prefix: 'admin', values: true, bytes: 'base64' });
      expect(keys).to.deep.equal([{ key: 'admin', base64: '/wA=', position }]);
    } finally {
      await access.transport.close();
    }
  });

  it('gives out copies of the values in an embedded replica', async () => {
    await using own = await openReplica({ follow: node.url, dataDir: join(cluster.directory, 'embedded') });
    await own.set('embedded', BINARY);
    expect((await fetch(`${own.url}/get/embedded?read=step`)).status, 'in step').to.equal(200);
    (await own.getBytes('embedded'))!.fill(1);
    const laterTurn = new Promise((resolve) => setImmediate(resolve, 'a later turn'));
    expect(await Promise.race([own.getBytes('embedded'), laterTurn])).to.deep.equal(BINARY);
    expect(await rejectionOf(own.get('embedded'))).to.include({ code: 'binary-value' });
  });
});
