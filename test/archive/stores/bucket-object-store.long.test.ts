import { expect } from 'chai';
import type { ObjectStore } from '../../../lib/archive/object-store.ts';
import { createRealEnvironment } from '../../../lib/env/real-environment.ts';
import type { Variables } from '../../../lib/env/variables.ts';
import { type OpenedArchiveStore, openArchiveStore } from '../../../lib/daemon/archive/open-archive-store.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { MinioServer } from '../../support/minio-server.ts';
import { requires } from '../../support/requires.ts';
import { NO_ABORT, namesIn, objectStoreSuite } from './object-store-suite.ts';

describe('an archive in MinIO', () => {
  const opened: OpenedArchiveStore[] = [];
  let minio: MinioServer;

  before(async function () {
    requires(this, 'minio');
    minio = await MinioServer.start();
  });
  after(async () => {
    await Promise.all(opened.map((each) => each.close()));
    await minio?.close();
  });

  async function open(url: string, variables: Variables = minio.variables): Promise<ObjectStore> {
    opened.push(await openArchiveStore(url, { environment: createRealEnvironment(), variables }));
    return opened.at(-1)!.store;
  }

  objectStoreSuite(() => open(minio.urlOf(`archives/${opened.length}`)));

  it('lists more objects than fit a page', async () => {
    const store = await open(minio.urlOf('many'));
    const names = Array.from({ length: 1_010 }, (_, index) => `log/${String(index).padStart(4, '0')}`);
    for (let first = 0; first < names.length; first += 10) {
      await Promise.all(
        names.slice(first, first + 10).map((name) => store.put(name, Buffer.of(1), NO_ABORT)),
      );
    }
    expect(await namesIn(store)).to.deep.equal(names);
  });

  it('keeps apart two archives if the prefix of one begins with that of the other', async () => {
    await (await open(minio.urlOf('shop-test'))).put('a', Buffer.of(1), NO_ABORT);
    expect(await namesIn(await open(minio.urlOf('shop')))).to.deep.equal([]);
    expect(await namesIn(await open(minio.urlOf('')), 'shop-test/')).to.deep.equal(['shop-test/a']);
  });

  for (const [choice, keptKeys, warningCount] of [
    ['', ['a', 'a', 'ab', 'b'], 1],
    ['keep', ['a', 'a', 'ab', 'b'], 0],
    ['delete', ['ab'], 0],
  ] as const) {
    it(`leaves ${keptKeys.length} of 4 versions in a versioned bucket with the choice "${choice}"`, async () => {
      const bucket = `versioned${choice}`;
      const enabled = '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>';
      await minio.send('PUT', `/${bucket}`);
      expect(await minio.send('PUT', `/${bucket}?versioning=`, enabled)).to.include({ status: 200 });
      let warnedCount = 0;
      const archive = await openArchiveStore(
        `s3://${bucket}?endpoint=${minio.origin}${choice && `&versions=${choice}`}`,
        {
          environment: createRealEnvironment(),
          variables: minio.variables,
          onVersioning: () => (warnedCount += 1),
        },
      );
      opened.push(archive);
      for (const name of ['a', 'a', 'ab', 'b']) await archive.store.put(name, Buffer.of(1), NO_ABORT);
      for (const name of ['a', 'b', 'absent']) await archive.store.delete(name, NO_ABORT);
      const { text } = await minio.send('GET', `/${bucket}?versions=`);
      expect([...text.matchAll(/<Version>.*?<Key>(\w+)/g)].map((match) => match[1])).to.deep.equal(keptKeys);
      expect(await namesIn(archive.store)).to.deep.equal(['ab']);
      expect(warnedCount).to.equal(warningCount);
    });
  }

  /** The put is so large that the store answers before it has arrived. */
  function failuresOf(store: ObjectStore): Promise<Error[]> {
    const calls = [
      store.put('a', Buffer.alloc(8_000_000), NO_ABORT),
      store.get('a', NO_ABORT),
      store.list('', NO_ABORT),
      store.delete('a', NO_ABORT),
    ];
    return Promise.all(calls.map(rejectionOf));
  }

  it('names a missing bucket in each call', async () => {
    for (const { message } of await failuresOf(await open(`s3://missing/shop?endpoint=${minio.origin}`))) {
      expect(message).to.include('s3://missing/shop').and.to.include('404 NoSuchBucket');
    }
  });

  it('says in each call that the key is wrong, and does not quote it', async () => {
    const store = await open(minio.urlOf('shop'), { ...minio.variables, AWS_SECRET_ACCESS_KEY: 'hunter2' });
    for (const { message } of await failuresOf(store)) {
      expect(message).to.include('403 SignatureDoesNotMatch').and.not.to.include('hunter2');
    }
  });
});
