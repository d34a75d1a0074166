import { createHash } from 'node:crypto';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { spy } from 'sinon';
import type { DiskFile } from '../../../lib/env/disk/disk.ts';
import { type TransportResponse, readBody } from '../../../lib/env/network/transport.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { SnapshotDownload } from '../../../lib/storage/snapshot/snapshot-download.ts';
import { SnapshotDraft } from '../../../lib/storage/snapshot/snapshot-draft.ts';
import type { SnapshotService } from '../../../lib/storage/snapshot/snapshot-service.ts';
import type { SnapshotFile, Store } from '../../../lib/storage/table/store.ts';
import { DamagedRowError } from '../../../lib/storage/table/check/table-damage.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { settled, until } from '../../support/until.ts';
import { FaultyTransport } from './faulty-transport.ts';
import { SnapshotFixture } from './snapshot-fixture.ts';

const BYTES_MAX = 1e8;
const FINAL_BYTES = 4096;
const TAKES_DRAFT = { prefer: 'undigested' };

type Verdict = 'passes' | 'is vacuumed' | 'is damaged';

describe('a draft of a snapshot', () => {
  let fixture: SnapshotFixture;
  let service: SnapshotService;
  let verdict: PromiseWithResolvers<Verdict>;
  let vacuum: Promise<void>;
  let exportCount: number;

  /** Offers the first page of a real snapshot, and waits for the verdict. */
  async function exportSnapshot(
    path: string,
    onDraft?: (draft: SnapshotDraft) => void,
  ): Promise<SnapshotFile> {
    exportCount += 1;
    const file = await fixture.store.exportSnapshot(path);
    await file.sha256;
    const draft = new SnapshotDraft(file);
    onDraft?.(draft);
    draft.advance(FINAL_BYTES);
    const outcome = await verdict.promise;
    if (outcome === 'passes') return draft.accept(file.sha256);
    draft.withdraw();
    await vacuum;
    if (outcome === 'is vacuumed') return file;
    rmSync(path);
    throw new DamagedRowError('key');
  }

  beforeEach(async () => {
    fixture = await SnapshotFixture.create();
    verdict = Promise.withResolvers();
    vacuum = Promise.resolve();
    exportCount = 0;
    const store = {
      get applied() {
        return fixture.store.applied;
      },
      sizeBytes: () => 0,
      exportSnapshot,
    };
    service = fixture.newService({ store: () => store as unknown as Store });
  });

  afterEach(async () => {
    verdict.resolve('passes');
    await service.close();
    await fixture.dispose();
  });

  function ask(method: string, headers: Record<string, string>, lsn?: number): Promise<TransportResponse> {
    return service.serve({ method, target: '/snapshot', headers }, lsn);
  }

  async function isPending(promise: Promise<unknown>): Promise<boolean> {
    return (await Promise.race([promise, settled().then(() => 'pending')])) === 'pending';
  }

  /** Gives the verdict once the download has the draft's first page. */
  async function download(outcome: Verdict): Promise<{ readonly path: string; readonly result: unknown }> {
    const path = join(fixture.directory, 'downloaded.sqlite');
    await ask('HEAD', TAKES_DRAFT);
    const running = new SnapshotDownload({
      transport: new FaultyTransport((request) => service.serve(request)),
      disk: fixture.disk,
      clock: fixture.clock,
      random: new SeededRandom(1),
      logger: SILENT_LOGGER,
      baseUrl: 'http://peer',
      attemptsWithoutProgressMax: 2,
      path,
    });
    const result = running.run().catch((error: unknown) => error);
    await until(() => running.progress.doneBytes === FINAL_BYTES);
    verdict.resolve(outcome);
    return { path, result: await fixture.clock.stepUntil(result) };
  }

  it('is sent as far as it is final, and to its end once it has passed', async () => {
    const { headers, body } = await ask('GET', TAKES_DRAFT);
    const chunks = body[Symbol.asyncIterator]();
    const hash = createHash('sha256');
    const first = (await chunks.next()).value as Uint8Array;
    expect(first).to.have.length(FINAL_BYTES);
    hash.update(first);
    const rest = readBody(body, BYTES_MAX);
    const digested = ask('HEAD', { 'if-match': headers['etag']! });
    expect([await isPending(rest), await isPending(digested)]).to.deep.equal([true, true]);
    expect(service.tasks.map(({ name }) => name)).to.deep.equal(['make snapshot', 'send snapshot']);
    verdict.resolve('passes');
    hash.update(await rest);
    expect((await digested).headers['etag']).to.equal(`"sha256-${hash.digest('hex')}"`);
  });

  it('is shared, and counts as recent from the end of its check', async () => {
    const { etag } = (await ask('HEAD', TAKES_DRAFT)).headers;
    await fixture.write(1);
    await fixture.clock.advance(60_000);
    expect((await ask('HEAD', TAKES_DRAFT)).headers['etag']).to.equal(etag);
    verdict.resolve('passes');
    await ask('HEAD', { 'if-match': etag! });
    await until(() => service.tasks.length === 0);
    await ask('HEAD', {});
    expect(exportCount).to.equal(1);
  });

  it('is followed by the next export only after its check, if a client needs later writes', async () => {
    await ask('HEAD', TAKES_DRAFT);
    await fixture.write(1);
    const later = ask('HEAD', TAKES_DRAFT, fixture.log.lsn);
    expect([await isPending(later), exportCount]).to.deep.equal([true, 1]);
    verdict.resolve('passes');
    expect((await later).headers['shiplog-position']).to.equal(`1.0001-${fixture.log.lsn}`);
  });

  it('is given to no client once it is withdrawn, and its transfers are cut', async () => {
    const vacuumed = Promise.withResolvers<void>();
    vacuum = vacuumed.promise;
    const { headers, body } = await ask('GET', TAKES_DRAFT);
    const file = await fixture.disk.open(join(fixture.directory, 'any'), { mode: 'create' });
    await file.close();
    const close = spy(Object.getPrototypeOf(file) as DiskFile, 'close');
    const named = { 'if-match': headers['etag']! };
    const digested = rejectionOf(ask('HEAD', named));
    const plain = ask('HEAD', {});
    verdict.resolve('is vacuumed');
    try {
      expect(await digested).to.include({ code: 'precondition-failed' });
      await until(() => close.called);
      await rejectionOf(readBody(body, BYTES_MAX));
      expect(await isPending(ask('HEAD', TAKES_DRAFT))).to.equal(true);
    } finally {
      close.restore();
      vacuumed.resolve();
    }
    expect((await plain).status).to.equal(200);
    expect(await rejectionOf(ask('HEAD', named))).to.include({ code: 'precondition-failed' });
  });

  it('makes a download start over with the vacuumed file', async () => {
    const { path, result } = await download('is vacuumed');
    expect(result).to.include({ sha256: createHash('sha256').update(readFileSync(path)).digest('hex') });
    expect(exportCount).to.equal(1);
  });

  it('ends a download with the damage that it has, and is offered again after a sound snapshot', async () => {
    const { path, result } = await download('is damaged');
    expect(String(result)).to.include('does not match its checksum');
    expect([existsSync(path), existsSync(`${path}.part`)]).to.deep.equal([false, false]);
    verdict = Promise.withResolvers();
    verdict.resolve('passes');
    await ask('HEAD', {});
    await fixture.write(1);
    verdict = Promise.withResolvers();
    expect((await ask('HEAD', TAKES_DRAFT, fixture.log.lsn)).headers['etag']).to.match(/^"interim-/);
  });
});
