/** A live import must never store an older value after a newer one. These tests hold uploads back to tempt it. */
import { expect } from 'chai';
import { RealClock } from '../../../lib/env/time/real-clock.ts';
import { FollowSession } from '../../../lib/redis/import/follow/follow-session.ts';
import type { FollowTarget } from '../../../lib/redis/import/follow/follow-target.ts';
import { ForeignChanges } from '../../../lib/redis/import/follow/foreign-changes.ts';
import { Selection } from '../../../lib/redis/import/follow/selection.ts';
import { PrimaryReplaced, SitePrimary } from '../../../lib/redis/import/follow/site-primary.ts';
import { KeyMapping } from '../../../lib/redis/import/key-mapping.ts';
import { parseRedisUrl } from '../../../lib/redis/import/redis-address.ts';
import type { RedisChange } from '../../../lib/redis/import/redis-lines.ts';
import { ImportNotices } from '../../../lib/tools/import/import-choices.ts';
import { eventually } from '../../support/cluster.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { requires } from '../../support/requires.ts';

/** A cluster in memory, whose first upload of a large key waits between its read and its write. */
class HeldTarget {
  readonly foreign = new ForeignChanges();
  readonly stored = new Map<string, string | undefined>();
  readonly held = Promise.withResolvers<void>();
  readonly release = Promise.withResolvers<void>();

  async upload(uploader: string, changes: () => AsyncIterable<readonly RedisChange[]>): Promise<void> {
    const read: RedisChange[] = [];
    for await (const group of changes()) read.push(...group);
    if (uploader === 'large') {
      this.held.resolve();
      await this.release.promise;
    }
    for (const { key, value } of read) this.stored.set(key, value);
  }

  async *names(): AsyncGenerator<readonly string[], void> {
    yield [...this.stored.keys()];
  }

  async countKeys(): Promise<number> {
    return this.stored.size;
  }

  async check(): Promise<undefined> {}
}

describe('a session of import --follow', () => {
  let redis: RedisServer;
  let target: HeldTarget;
  let stop: AbortController;
  /** Resolves with the session's verdict or error. */
  let ended: Promise<unknown>;

  beforeEach(async function () {
    requires(this, 'redis-server');
    redis = await RedisServer.start();
    await redis.client.rpush('key', ...Array.from({ length: 10_001 }, () => 'old'));
    [target, stop] = [new HeldTarget(), new AbortController()];
    const address = parseRedisUrl(redis.url);
    const session = new FollowSession({
      address,
      tls: undefined,
      pattern: '*',
      selection: new Selection('*'),
      primary: new SitePrimary(address),
      addedPrefix: '',
      mapping: new KeyMapping(''),
      collections: { bytesMax: undefined },
      target: target as unknown as FollowTarget,
      notices: new ImportNotices(),
      clock: new RealClock(),
      stop: stop.signal,
      onComparing: () => {},
      onCompared: () => {},
    });
    ended = session.run(async () => {}).catch((error: unknown) => error);
    await target.held.promise;
  });

  afterEach(async () => {
    target?.release.resolve();
    await redis?.[Symbol.asyncDispose]();
    await ended;
  });

  it('copies a key that has become small only after its large value', async () => {
    await redis.client.mset('key', 'new', 'other', '1');
    await eventually(() => target.stored.has('other'));
    // The next upload begins after the one that has taken both names.
    await redis.client.set('later', '1');
    await eventually(() => target.stored.has('later'));
    target.release.resolve();
    stop.abort();
    expect(await ended).to.deep.include({ doubts: [], losses: [] });
    expect(target.stored.get('key')!.slice(0, 50)).to.equal('new');
  });

  it('ends only after its uploads, which could overwrite those of the next session', async () => {
    let hasEnded = false;
    void ended.then(() => (hasEnded = true));
    await redis.client.call('CLIENT', 'KILL', 'TYPE', 'pubsub');
    // The session closes its other connection once it has noticed.
    await eventually(async () => /^connected_clients:1\b/m.test(await redis.client.info('clients')));
    expect(hasEnded).to.equal(false);
    target.release.resolve();
    expect(await ended).to.include({ exitReason: 'unreachable' });
  });

  it('stores nothing that it has read from a server that has become a replica', async () => {
    await redis.client.set('session', 'ann');
    await eventually(() => target.stored.has('session'));
    // No poll may notice it first.
    const [polled, resume] = [Promise.withResolvers<void>(), Promise.withResolvers<undefined>()];
    target.check = () => {
      polled.resolve();
      return resume.promise;
    };
    await polled.promise;
    const upload = target.upload.bind(target);
    target.upload = (...given) => upload(...given).finally(() => resume.resolve(undefined));
    await redis.client.multi().del('session').replicaof('127.0.0.1', redis.port).exec();
    await resume.promise;
    target.release.resolve();
    expect(await ended).to.be.instanceOf(PrimaryReplaced);
    expect(target.stored.get('session')).to.equal('ann');
  });
});
