/** Which keys a gateway leases and keeps. The test plays the primary. */
import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { mixText } from '../../../lib/base/text-hash.ts';
import {
  type CacheLeaseAnswer,
  type CacheLeaseUpdate,
  type CacheLeasePoll,
  leasedKeyBytesOf,
} from '../../../lib/redis/protocol/cache-lease-document.ts';
import { NearCache } from '../../../lib/redis/gateway/near-cache/near-cache.ts';
import { ReadCounts } from '../../../lib/redis/gateway/near-cache/read-counts.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('the counts of reads', () => {
  const keysOf = (name: string, length: number): string[] => Array.from({ length }, (_, n) => `${name}:${n}`);

  function unpickedAfter(rounds: number, keys: readonly string[], counts: ReadCounts): readonly string[] {
    let unpicked = keys;
    for (let round = 0; round < rounds; round += 1) {
      unpicked = unpicked.filter((key) => !counts.note(key, key));
    }
    return unpicked;
  }

  it('pick each of 50,000 keys that are read in a cycle', () => {
    const keys = Array.from(
      { length: 50_000 },
      (_, n) => `redis/0/:1:views.page.GET.${String(n).padStart(34, '0')}`,
    );
    expect(unpickedAfter(6, keys, new ReadCounts())).to.deep.equal([]);
  });

  for (const [readCount, isPicked] of [
    [5, false],
    [8, true],
  ] as const) {
    it(`${isPicked ? 'forgive' : 'remember'} unused cache leases if a key is then read ${readCount} times between its writes`, () => {
      const counts = new ReadCounts();
      for (let lease = 0; lease < 3; lease += 1) counts.noteEnd('key', 0);
      const picks = keysOf('position', 5).flatMap((position) =>
        Array.from({ length: readCount }, () => counts.note('key', position)),
      );
      expect(picks.includes(true)).to.equal(isPicked);
    });
  }

  it('tell two keys with the same hash apart', () => {
    const keys = ['k8h72hw', 'kkm8cf1'];
    expect(mixText(0, keys[0]!)).to.equal(mixText(0, keys[1]!));
    expect(unpickedAfter(3, keys, new ReadCounts())).to.deep.equal([]);
  });

  it('pick the keys of a cycle a little later if keys that were read once have filled the table', () => {
    const counts = new ReadCounts();
    unpickedAfter(1, keysOf('cold', 400_000), counts);
    expect(unpickedAfter(12, keysOf('hot', 25_000), counts)).to.deep.equal([]);
  });
});

describe('the choices of the near cache', () => {
  let clock: FakeClock;
  let cache: NearCache;
  let open: { readonly poll: CacheLeasePoll; readonly resolve: (answer: CacheLeaseAnswer) => void };
  let warnings: string[];

  beforeEach(() => {
    clock = new FakeClock();
    warnings = [];
    cache = new NearCache({
      clock,
      borrowerId: 'id',
      name: 'shop',
      send: (poll) => new Promise((resolve) => (open = { poll, resolve })),
      bytesMax: () => MIB,
      warn: (message) => warnings.push(message),
    });
  });

  /** Grants each cache lease that the open poll requests. Returns the next poll. */
  async function answer(news: Partial<CacheLeaseUpdate> = {}): Promise<CacheLeasePoll> {
    const lent = open.poll.offers.map(({ key }) => key);
    open.resolve({
      basisId: 'basis',
      lent,
      recalls: [],
      grantsLease: true,
      shareBytes: Infinity,
      isPenalized: false,
      timeMs: 0,
      ...news,
    });
    await clock.advance(1);
    return open.poll;
  }

  /** Reads a key until it is leased. Returns the number of reads. */
  async function lease(key: string, deadlineMs?: number): Promise<number> {
    const { keyCount } = cache.figures();
    let reads = 0;
    for (; cache.figures().keyCount === keyCount && reads < 1_000; reads += 1) {
      cache.noteRead(key, { item: { value: '', position: '1', deadlineMs }, hasValue: true });
    }
    await answer();
    await answer();
    return reads;
  }

  it('waits for more reads from the second cache lease without a hit on, until a cache lease has paid off', async () => {
    const reads = [];
    for (const hits of [0, 0, 0, 0, 0, 3, 0]) {
      reads.push(await lease('k'));
      for (let hit = 0; hit < hits; hit += 1) cache.read(['k'], true);
      await answer({ recalls: ['k'] });
    }
    expect(reads).to.deep.equal([3, 3, 12, 48, 192, 192, 3]);
  });

  it('shrinks to its share of the primary, coldest first, and says so for a minute', async () => {
    for (const key of 'abcd') await lease(key);
    expect((await answer({ shareBytes: 3 * leasedKeyBytesOf('a') })).returns).to.deep.equal(['a']);
    cache.read(['b'], true);
    expect((await answer({ shareBytes: 2 * leasedKeyBytesOf('a') })).returns).to.deep.equal(['c']);
    expect(cache.figures().limit).to.include("primary's memory");
    expect(warnings).to.have.length(1);
    await clock.advance(60_000);
    expect(cache.figures().limit).to.equal(undefined);
  });

  it('releases an expired value, and leases no key that expires soon', async () => {
    await lease('k', 5_000);
    expect((await answer({ timeMs: 5_001 })).returns).to.deep.equal(['k']);
    await lease('brief', 6_000);
    expect(cache.figures().keyCount).to.equal(0);
  });

  it('gives its lease back when it is penalized, and then asks for a new one', async () => {
    await lease('k');
    const penalty = { grantsLease: false, isPenalized: true };
    expect(await answer(penalty)).to.include({ wantsLease: false });
    expect(cache.read(['k'], true)).to.equal(undefined);
    expect(await answer(penalty)).to.include({ wantsLease: true });
    expect(cache.figures().limit).to.include('withholds its lease');
  });
});
