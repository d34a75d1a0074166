import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { MIB } from '../../../../lib/base/limits.ts';
import { boundsOf } from '../../../../lib/protocol/key-range.ts';
import { StoreThread } from '../../../../lib/storage/sqlite/store-thread.ts';
import { SnapshotFixture } from '../../snapshot/snapshot-fixture.ts';

describe('the thread that counts keys', () => {
  const sandbox = createSandbox();
  let fixture: SnapshotFixture;

  before(async () => {
    fixture = await SnapshotFixture.create();
  });

  afterEach(() => sandbox.restore());

  after(() => fixture.dispose());

  async function threadsToCountAndList(): Promise<number> {
    const call = sandbox.spy(StoreThread.prototype, 'call');
    const range = { bounds: boundsOf({}), nowMs: undefined };
    const page = { limit: 1, detail: 'key', isReverse: false, delimiter: undefined, bytesMax: 0 } as const;
    expect((await fixture.store.scan('countKeys', range)).count).to.equal(1_000);
    await fixture.store.scan('keyPage', { ...range, ...page, prefix: '' });
    return new Set(call.thisValues).size;
  }

  it('also lists the keys of a small table', async () => {
    expect(await threadsToCountAndList()).to.equal(1);
  });

  it('does not hold up the listings of a large table', async () => {
    sandbox.stub(fixture.store, 'sizeBytes').returns(4_096 * MIB);
    expect(await threadsToCountAndList()).to.equal(2);
  });
});
