import { createHash } from 'node:crypto';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { isShiplogError } from '../../../lib/base/errors.ts';
import { readBody, type TransportResponse } from '../../../lib/env/network/transport.ts';
import { SqliteStore } from '../../../lib/storage/sqlite/sqlite-store.ts';
import { eventually } from '../../support/cluster.ts';
import { testEpoch } from '../../support/log-writer.ts';
import { digestOf } from '../../support/memory-store.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { rejection, TEST_CLUSTER_ID } from '../sqlite/store-suite.ts';
import { settled } from '../../support/until.ts';
import { SnapshotFixture, verifySnapshot } from './snapshot-fixture.ts';

const BYTES_MAX = 64 * 1024 * 1024;

describe('SnapshotService', () => {
  let fixture: SnapshotFixture;

  beforeEach(async () => {
    fixture = await SnapshotFixture.create();
  });

  afterEach(() => fixture.dispose());

  function get(
    headers: Readonly<Record<string, string>> = {},
    signal?: AbortSignal,
  ): Promise<TransportResponse> {
    return fixture.service.serve({
      method: 'GET',
      target: '/snapshot',
      headers,
      ...(signal === undefined ? {} : { signal }),
    });
  }

  it('serves a plain SQLite file with its size, its digest and its position', async () => {
    const response = await get();
    const body = await readBody(response.body, BYTES_MAX);
    expect(response.status).to.equal(200);
    expect(body.subarray(0, 15).toString()).to.equal('SQLite format 3');
    expect(response.headers).to.deep.equal({
      'content-type': 'application/vnd.sqlite3',
      'content-disposition': 'attachment; filename="shiplog-1.0001-1001.sqlite"',
      'content-length': String(body.length),
      'cache-control': 'no-cache, no-transform',
      'accept-ranges': 'bytes',
      etag: `"sha256-${createHash('sha256').update(body).digest('hex')}"`,
      'shiplog-position': '1.0001-1001',
      'shiplog-cluster': TEST_CLUSTER_ID,
      'shiplog-epoch': `1.${testEpoch(1).id}`,
      'shiplog-chain': fixture.log.chain.toString(16).padStart(8, '0'),
    });
    expect(fixture.served).to.equal(1);
  });

  it('gives a file that has no digest yet to those who prefer it, and makes all others wait for its SHA-256 (slow)', async () => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const service = fixture.newServiceWithLateDigests(promise);
    const ask = (method: string, headers: Readonly<Record<string, string>>): Promise<TransportResponse> =>
      service.serve({ method, target: '/snapshot', headers });

    const early = await ask('GET', { prefer: 'wait=5, undigested' });
    const body = await readBody(early.body, BYTES_MAX);
    expect(early.headers['etag']).to.match(/^"interim-[\d-]+"$/);
    const others = [ask('GET', {}), ask('HEAD', { 'if-match': early.headers['etag']! })];
    expect(
      await Promise.race([...others, new Promise((resolve) => setTimeout(() => resolve('waiting'), 50))]),
    ).to.equal('waiting');

    resolve();
    for (const response of await Promise.all(others)) {
      expect(response.headers['etag']).to.equal(
        `"sha256-${createHash('sha256').update(body).digest('hex')}"`,
      );
      await readBody(response.body, BYTES_MAX);
    }
    expect((await ask('HEAD', { prefer: 'undigested' })).headers['etag']).to.match(/^"sha256-/);
    await service.close();
  });

  for (const isMade of [true, false]) {
    it(`sends the pages at once, and then ${isMade ? 'waits for' : 'fails without'} the trailer`, async () => {
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      const service = fixture.newServiceWithLateTrailers(promise);
      const { headers, body } = await service.serve({
        method: 'GET',
        target: '/snapshot',
        headers: { prefer: 'undigested' },
      });
      const chunks = body[Symbol.asyncIterator]();
      const hash = createHash('sha256');
      for (let leftBytes = Number(headers['content-length']) - 64; leftBytes > 0;) {
        const chunk = (await chunks.next()).value as Uint8Array;
        hash.update(chunk);
        leftBytes -= chunk.length;
      }
      const last = chunks.next();
      if (isMade) {
        await settled();
        resolve();
        expect(String((await last).value)).to.equal(hash.digest('hex'));
        expect((await chunks.next()).done).to.equal(true);
      } else {
        reject(new Error('the disk can not read it'));
        expect(await rejection(last)).to.match(/the disk can not read it|the snapshot was removed/);
      }
      await service.close();
    });
  }

  it('removes a file of which no digest can be made (slow)', async () => {
    const { promise, reject } = Promise.withResolvers<void>();
    const service = fixture.newServiceWithLateDigests(promise);
    const asked = rejection(service.serve({ method: 'GET', target: '/snapshot', headers: {} }));
    // Not before anybody waits for it.
    await readBody(
      (await service.serve({ method: 'GET', target: '/snapshot', headers: { prefer: 'undigested' } })).body,
      BYTES_MAX,
    );
    reject(new Error('the disk can not read it'));
    expect(await asked).to.contain('the disk can not read it');
    await eventually(() => readdirSync(fixture.snapshotDirectory).length === 0);
    await service.close();
  });

  it('serves a file that equals its position while batches are applied', async () => {
    const progress = { done: false };
    const serving = get().then(async (response) => {
      const body = await readBody(response.body, BYTES_MAX);
      progress.done = true;
      return { response, body };
    });
    while (!progress.done) await fixture.write(100);
    const { response, body } = await serving;
    const path = join(fixture.directory, 'fetched.sqlite');
    writeFileSync(path, body);
    const state = await verifySnapshot(path);
    expect(response.headers['shiplog-position']).to.equal(`1.0001-${state.lsn}`);
    const copy = await SqliteStore.open({ path });
    try {
      expect((await copy.beginDigest().digest).sha256).to.equal(digestOf(fixture.log.fold(state.lsn)).sha256);
    } finally {
      await copy.close();
    }
  });

  it('gives all who ask at once, and those who ask right after, one and the same file', async () => {
    const responses = await Promise.all([get(), get(), get()]);
    await fixture.write(1);
    fixture.clock.advanceSync(4_000);
    responses.push(await get());
    expect(new Set(responses.map(({ headers }) => headers['etag'])).size).to.equal(1);
    expect(readdirSync(fixture.snapshotDirectory)).to.have.length(1);
    const bodies = await Promise.all(responses.map(({ body }) => readBody(body, BYTES_MAX)));
    for (const body of bodies) expect(body.equals(bodies[0]!)).to.equal(true);
  });

  it('makes a new file when the last one is old and something was written since (slow)', async () => {
    const first = await get();
    fixture.clock.advanceSync(6_000);
    const unchanged = await get();
    expect(unchanged.headers['etag']).to.equal(first.headers['etag']);
    await fixture.write(1);
    const second = await get();
    expect(second.headers['shiplog-position']).to.equal('1.0001-1002');
    for (const { body } of [first, unchanged, second]) await readBody(body, BYTES_MAX);
  });

  it('makes a new file for a request that needs later writes, even after an export for other requests (slow)', async () => {
    const first = await get();
    await fixture.write(1);
    const recent = await get();
    expect(recent.headers['etag'], 'for a node that goes on with the log').to.equal(first.headers['etag']);
    const { lsn } = fixture.log;
    const wanted = await fixture.service.serve({ method: 'GET', target: '/snapshot', headers: {} }, lsn);
    expect(wanted.headers['shiplog-position']).to.equal(`1.0001-${lsn}`);
    fixture.clock.advanceSync(6_000);
    await fixture.write(1);
    const forOthers = get();
    while (fixture.service.tasks.every(({ name }) => name !== 'make snapshot')) await Promise.resolve();
    await fixture.write(1);
    const last = await fixture.service.serve(
      { method: 'GET', target: '/snapshot', headers: {} },
      fixture.log.lsn,
    );
    expect(last.headers['shiplog-position']).to.equal(`1.0001-${fixture.log.lsn}`);
    for (const { body } of [first, recent, wanted, await forOthers, last]) await readBody(body, BYTES_MAX);
  });

  it('makes a new file where the log no longer continues the one that has all that is wanted (slow)', async () => {
    let logStartLsn = 0;
    const service = fixture.newService({
      logStartLsn: () => logStartLsn,
      directory: join(fixture.directory, 'others'),
    });
    await service.start();
    const { lsn } = fixture.log;
    const first = await service.serve({ method: 'GET', target: '/snapshot', headers: {} }, lsn);
    await fixture.write(1);
    const same = await service.serve({ method: 'GET', target: '/snapshot', headers: {} }, lsn);
    expect(same.headers['etag']).to.equal(first.headers['etag']);
    logStartLsn = lsn + 1;
    const next = await service.serve({ method: 'GET', target: '/snapshot', headers: {} }, lsn);
    expect(next.headers['shiplog-position']).to.equal(`1.0001-${lsn + 1}`);
    for (const { body } of [first, same, next]) await readBody(body, BYTES_MAX);
    await service.close();
  });

  it('keeps at most two files, and those that are being read (slow)', async () => {
    const first = await get();
    fixture.clock.advanceSync(6_000);
    await fixture.write(1);
    const second = await get();
    fixture.clock.advanceSync(6_000);
    await fixture.write(1);
    const third = await get();
    expect(third.headers['etag'], 'both are being read: the newest has to do').to.equal(
      second.headers['etag'],
    );
    expect(readdirSync(fixture.snapshotDirectory)).to.have.length(2);
    await readBody(first.body, BYTES_MAX);
    const fourth = await get();
    expect(fourth.headers['shiplog-position']).to.equal('1.0001-1003');
    expect(readdirSync(fixture.snapshotDirectory)).to.have.length(2);
    for (const { body } of [second, third, fourth]) await readBody(body, BYTES_MAX);
  });

  it('keeps a third file if the log continues neither, and refuses more so that slow readers do not fill the disk (slow)', async () => {
    const service = fixture.newService({
      logStartLsn: () => fixture.log.lsn + 1,
      directory: join(fixture.directory, 'others'),
    });
    await service.start();
    const next = async () => {
      fixture.clock.advanceSync(6_000);
      await fixture.write(1);
      return service.serve({ method: 'GET', target: '/snapshot', headers: {} });
    };
    const read = [await next(), await next(), await next()];
    expect(new Set(read.map(({ headers }) => headers['etag']))).to.have.lengthOf(3);
    expect(
      await rejectionOf(
        service.serve({ method: 'GET', target: '/snapshot', headers: {} }, fixture.log.lsn + 1),
      ),
    ).to.include({ code: 'overloaded' });
    read.push(await next());
    expect(await rejectionOf(next()), 'a node that joins has one more').to.include({ code: 'overloaded' });
    for (const { body } of read) await readBody(body, BYTES_MAX);
    await readBody((await next()).body, BYTES_MAX);
    expect(
      readdirSync(join(fixture.directory, 'others')),
      'of those that nobody reads, one is kept',
    ).to.have.length(2);
    await service.close();
  });

  it('aborts a stalled reader when its file has to be evicted (slow)', async () => {
    const stalled = await get();
    fixture.clock.advanceSync(6_000);
    await fixture.write(1);
    const second = await get();
    fixture.clock.advanceSync(61_000);
    await fixture.write(1);
    const reading = second.body[Symbol.asyncIterator]();
    await reading.next();
    const third = await get();
    expect(third.headers['shiplog-position']).to.equal('1.0001-1003');
    expect(await rejection(readBody(stalled.body, BYTES_MAX))).to.equal('the snapshot was removed');
    await reading.return?.();
    await readBody(third.body, BYTES_MAX);
  });

  it('answers a range of a file that is named by If-Range or If-Match', async () => {
    const whole = await get();
    const content = await readBody(whole.body, BYTES_MAX);
    const etag = whole.headers['etag']!;
    fixture.clock.advanceSync(20_000);
    await fixture.write(1);
    for (const condition of ['if-range', 'if-match']) {
      for (const [range, from, end] of [
        ['bytes=0-0', 0, 1],
        ['bytes=70000-', 70_000, content.length],
        ['bytes=5-100000', 5, 100_001],
        ['bytes=-10', content.length - 10, content.length],
      ] as const) {
        const response = await get({ range, [condition]: etag });
        expect(response.status, range).to.equal(206);
        expect(response.headers['content-range']).to.equal(`bytes ${from}-${end - 1}/${content.length}`);
        expect(response.headers['content-length']).to.equal(String(end - from));
        expect(
          (await readBody(response.body, BYTES_MAX)).equals(content.subarray(from, end)),
          range,
        ).to.equal(true);
      }
    }
  });

  it('answers a range of a file that is gone with a whole new one, and If-Match with 412 (slow)', async () => {
    const other = `"sha256-${'0'.repeat(64)}"`;
    const response = await get({ range: 'bytes=100-', 'if-range': other });
    expect(response.status).to.equal(200);
    expect((await readBody(response.body, BYTES_MAX)).length).to.equal(
      Number(response.headers['content-length']),
    );
    const error = await get({ range: 'bytes=100-', 'if-match': other }).catch((reason: unknown) => reason);
    expect(isShiplogError(error, 'precondition-failed')).to.equal(true);
  });

  it('answers a range that does not say of which file with the whole file', async () => {
    const response = await get({ range: 'bytes=100-' });
    expect(response.status).to.equal(200);
    await readBody(response.body, BYTES_MAX);
  });

  it('answers a range outside the file with 416 and the size', async () => {
    const whole = await get();
    const size = (await readBody(whole.body, BYTES_MAX)).length;
    const response = await get({ range: `bytes=${size}-`, 'if-range': whole.headers['etag']! });
    expect(response.status).to.equal(416);
    expect(response.headers['content-range']).to.equal(`bytes */${size}`);
    expect(JSON.parse((await readBody(response.body, BYTES_MAX)).toString())).to.include({
      code: 'range-not-satisfiable',
      status: 416,
    });
  });

  it('answers 304 to a client that has the same table, even after its file was removed (slow)', async () => {
    const first = await get();
    await readBody(first.body, BYTES_MAX);
    const etag = first.headers['etag']!;
    fixture.clock.advanceSync(11 * 60_000);
    while (readdirSync(fixture.snapshotDirectory).length > 0) {
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    for (const held of [etag, `"other", W/${etag}`, etag.replace(/"$/, '-gzip"'), '*']) {
      const response = await get({ 'if-none-match': held });
      expect(response.status, held).to.equal(304);
      expect(response.headers)
        .to.include({ etag, 'shiplog-position': '1.0001-1001' })
        .and.not.have.any.keys('content-type', 'content-length');
      expect(await readBody(response.body, BYTES_MAX)).to.have.length(0);
    }
    fixture.clock.advanceSync(6_000);
    await fixture.write(1);
    const changed = await get({ 'if-none-match': etag });
    expect(changed.status).to.equal(200);
    await readBody(changed.body, BYTES_MAX);
  });

  it('answers HEAD with the headers alone', async () => {
    const response = await fixture.service.serve({ method: 'HEAD', target: '/snapshot', headers: {} });
    expect(Number(response.headers['content-length'])).to.be.greaterThan(100_000);
    expect(await readBody(response.body, BYTES_MAX)).to.have.length(0);
  });

  it('answers 202 when the preferred wait is over, and continues the export', async () => {
    const waiting = get({ prefer: 'wait=5' });
    fixture.clock.advanceSync(5_000);
    expect((await waiting).status).to.equal(202);
    const response = await get({ prefer: 'wait=5' });
    expect(response.status).to.equal(200);
    expect(readdirSync(fixture.snapshotDirectory)).to.have.length(1);
    await readBody(response.body, BYTES_MAX);
  });

  it('continues the export for other requests when a waiting request is aborted (slow)', async () => {
    const leaving = new AbortController();
    const left = get({}, leaving.signal);
    const stayed = get();
    leaving.abort(new Error('gone'));
    expect(await rejection(left)).to.equal('gone');
    const response = await stayed;
    expect(response.status).to.equal(200);
    await readBody(response.body, BYTES_MAX);
  });

  it('ends a body early and closes its file when the peer is gone', async () => {
    const leaving = new AbortController();
    const response = await get({}, leaving.signal);
    const pieces = response.body[Symbol.asyncIterator]();
    expect((await pieces.next()).value).to.have.length(256 * 1024);
    expect(fixture.service.tasks.map(({ name, doneBytes }) => [name, doneBytes])).to.deep.equal([
      ['send snapshot', 256 * 1024],
    ]);
    leaving.abort(new Error('gone'));
    expect((await pieces.next()).done).to.equal(true);
    expect(fixture.service.tasks).to.deep.equal([]);
    expect(fixture.served).to.equal(0);
  });

  it('shows an export that is under way', async () => {
    const waiting = get();
    while (fixture.service.tasks.length === 0) await Promise.resolve();
    const [task] = fixture.service.tasks;
    expect(task).to.include({ name: 'make snapshot', doneBytes: 0 });
    expect(task!.totalBytes).to.be.greaterThan(100_000);
    await readBody((await waiting).body, BYTES_MAX);
  });

  it('removes files that were unused for ten minutes (slow)', async () => {
    await readBody((await get()).body, BYTES_MAX);
    fixture.clock.advanceSync(9 * 60_000);
    expect(readdirSync(fixture.snapshotDirectory)).to.have.length(1);
    fixture.clock.advanceSync(2 * 60_000);
    await fixture.clock.stepUntil(
      (async () => {
        while (readdirSync(fixture.snapshotDirectory).length > 0) {
          await new Promise((resolve) => setTimeout(resolve, 1));
        }
      })(),
    );
  });

  it('removes at its start what an earlier process left', async () => {
    writeFileSync(join(fixture.snapshotDirectory, 'snapshot-7.sqlite'), 'half a file');
    await fixture.newService({}).start();
    expect(readdirSync(fixture.snapshotDirectory)).to.deep.equal([]);
  });

  it('refuses with disk-full while there is too little space', async () => {
    const disk = Object.assign(Object.create(fixture.disk) as typeof fixture.disk, {
      freeBytes: () => Promise.resolve(1_000_000),
    });
    const error = await fixture
      .newService({ disk })
      .serve({ method: 'GET', target: '/snapshot', headers: {} })
      .catch((reason: unknown) => reason);
    expect(isShiplogError(error, 'disk-full')).to.equal(true);
    expect((error as Error).message).to.match(/needs \d+ free bytes in .*, there are 1000000/);
  });

  it('removes a file that nobody has read for ten seconds where there is too little space for a new one (slow)', async () => {
    const disk = Object.assign(Object.create(fixture.disk) as typeof fixture.disk, {
      freeBytes: () => Promise.resolve(readdirSync(fixture.snapshotDirectory).length === 0 ? 1e9 : 1_000_000),
    });
    const service = fixture.newService({ disk });
    const ask = (): Promise<TransportResponse> =>
      service.serve({ method: 'GET', target: '/snapshot', headers: {} });
    const first = await ask();
    fixture.clock.advanceSync(6_000);
    await fixture.write(1);
    await readBody(first.body, BYTES_MAX);
    expect(await rejection(ask()), 'who was cut may come back for the rest').to.match(/needs \d+ free bytes/);
    fixture.clock.advanceSync(11_000);
    const second = await ask();
    expect(second.headers['etag']).not.to.equal(first.headers['etag']);
    await readBody(second.body, BYTES_MAX);
    await service.close();
  });

  it('refuses with not-ready while there is no store', async () => {
    const error = await fixture
      .newService({ store: () => undefined })
      .serve({ method: 'GET', target: '/snapshot', headers: {} })
      .catch((reason: unknown) => reason);
    expect(isShiplogError(error, 'not-ready')).to.equal(true);
  });

  it('never reuses a file of a store that was replaced (slow)', async () => {
    const first = await get();
    await readBody(first.body, BYTES_MAX);
    const path = join(fixture.directory, 'other.sqlite');
    await fixture.store.exportSnapshot(path);
    const other = await SqliteStore.open({ path });
    let current: SqliteStore = fixture.store;
    const service = fixture.newService({
      store: () => current,
      directory: join(fixture.directory, 'others'),
    });
    await service.start();
    const before = await service.serve({ method: 'GET', target: '/snapshot', headers: {} });
    await readBody(before.body, BYTES_MAX);
    current = other;
    await other.apply([fixture.log.beginEpoch(2)]);
    const after = await service.serve({
      method: 'GET',
      target: '/snapshot',
      headers: { range: 'bytes=9-', 'if-range': before.headers['etag']! },
    });
    expect(after.status).to.equal(200);
    expect(after.headers['shiplog-epoch']).to.equal(`2.${testEpoch(2).id}`);
    await readBody(after.body, BYTES_MAX);
    await service.close();
    await other.close();
  });
});
