/**
 * Uses every part of `shiplog-client` over TLS, and prints "done".
 *
 *   node client-program.cjs import|require URL CA_FILE
 */
const assert = require('node:assert/strict');
const { EventEmitter, once } = require('node:events');
const { readFileSync } = require('node:fs');
const { promisify } = require('node:util');

const [loader, url, caFile] = process.argv.slice(2);
const load = (name) => (loader === 'import' ? import(name) : Promise.resolve(require(name)));
const ca = readFileSync(caFile, 'utf8');

async function main() {
  const { connect } = await load('shiplog-client/client');
  const db = connect(url, { ca });
  for (const use of [useCalls, useLocks, useWatch, useKeyv, useLevel, useSessions, useUnstorage]) await use(db);
  console.log('done');
}

async function useCalls(db) {
  const { PreconditionFailed, ShiplogClient, openAccess } = await load('shiplog-client');
  await Promise.all([db.set('text', 'ö', { ttl: '1h' }), db.set('bytes', Uint8Array.of(255))]);
  assert.deepEqual(await Promise.all([db.get('text'), db.getBytes('bytes')]), ['ö', Uint8Array.of(255)]);
  assert.equal(await db.incr(`count/${loader}`), 1n);
  await assert.rejects(db.set('text', '', { ifPosition: null }), PreconditionFailed);
  assert.equal((await new ShiplogClient({ ...openAccess({ ca }), url }).status()).role, 'primary');
}

async function useLocks(db) {
  const first = await db.lock('job');
  const waiting = db.lock('job', { timeout: '1min' });
  await first[Symbol.asyncDispose]();
  const second = await waiting;
  assert.deepEqual([first.signal.aborted, second.signal.aborted], [true, false]);
  await second.release();
}

async function useWatch(db) {
  await db.set('watched', 'old');
  const values = [];
  for await (const { value } of db.watch({ prefix: 'watched', initial: true })) {
    if (values.push(value) === 2) break;
    await db.set('watched', 'new');
  }
  assert.deepEqual(values, ['old', 'new']);
}

async function useKeyv(db) {
  const [{ Keyv }, { KeyvShiplog }] = [await load('keyv'), await load('shiplog-client/keyv')];
  const cache = new Keyv({ store: new KeyvShiplog(db) });
  await cache.set('user', { name: 'ann' }, 600_000);
  assert.deepEqual(await cache.get(['user', 'other']), [{ name: 'ann' }, undefined]);
  assert.equal(await cache.delete('user'), true);
}

async function useLevel(db) {
  const { ShiplogLevel } = await load('shiplog-client/level');
  const level = new ShiplogLevel(db);
  await level.open();
  await level.batch().put('b', '2').put('a', '1').write();
  assert.deepEqual(await level.values().all(), ['1', '2']);
  await level.clear();
  await level.close();
}

async function useSessions(db) {
  const { ShiplogStore } = await load('shiplog-client/session');
  const store = new ShiplogStore(db);
  const call = (name, ...args) => promisify(store[name]).call(store, ...args);
  await call('set', 'id', { cookie: {}, user: 'ann' });
  await call('touch', 'id', { cookie: {} });
  assert.equal((await call('get', 'id')).user, 'ann');
  await call('destroy', 'id');
}

async function useUnstorage() {
  const [{ createStorage }, { default: driver }] = [await load('unstorage'), await load('shiplog-client/unstorage')];
  const storage = createStorage({ driver: driver({ urls: url, ca }) });
  const changes = new EventEmitter();
  await storage.watch((event, key) => changes.emit(event, key));
  const [[key]] = await Promise.all([once(changes, 'update'), storage.setItem('user', { name: 'ann' })]);
  assert.deepEqual(await storage.getItem(key), { name: 'ann' });
  await storage.dispose();
}

void main();
