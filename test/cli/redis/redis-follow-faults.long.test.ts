import { randomInt } from 'node:crypto';
import { expect } from 'chai';
import { COMMANDS_BY_KIND } from '../../redis/like-valkey/commands/catalog.ts';
import { KEY_COMMANDS } from '../../redis/like-valkey/commands/keys.ts';
import { wordsOf } from '../../redis/like-valkey/commands/parts.ts';
import { KINDS, Scene } from '../../redis/like-valkey/scene.ts';
import { startLocalGateway } from '../../redis/local-gateway.ts';
import { TestCluster, eventually } from '../../support/cluster.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { requires } from '../../support/requires.ts';
import { TcpProxy } from '../../support/tcp-proxy.ts';
import { type Call, Following, INTO_DATABASE, callerOf, describeDatabase } from './following.ts';

const SCENE_COUNT = 150;
/** These would make the test wait, or fill a string with hundreds of megabytes. */
const LEFT_OUT = /^(b[lrz]\w+|setbit|setrange|bitfield)$/;

/** Sends the random commands of the comparison with Valkey, and changes a few large collections. */
class RandomWriter {
  readonly #call: Call;
  readonly #scenes: readonly Scene[];
  #count = 0;

  constructor(call: Call, seed: number) {
    this.#call = call;
    this.#scenes = Array.from(
      { length: SCENE_COUNT },
      (_, index) => new Scene(seed + index, KINDS, undefined),
    );
  }

  async fillLarge(): Promise<void> {
    const fill = `for i = 1, 12000 do
      redis.call('rpush', 'large list', i); redis.call('zadd', 'large zset', i, i); redis.call('xadd', 'large stream', '*', 'i', i)
    end`;
    await this.#call('EVAL', fill, '0');
    await this.#call('XGROUP', 'CREATE', 'large stream', 'workers', '0');
  }

  async write(count: number): Promise<void> {
    for (const end = this.#count + count; this.#count < end; this.#count += 1) {
      const scene = this.#scenes[this.#count % SCENE_COUNT]!;
      const { random } = scene;
      const subject = random.pick(scene.keys);
      const generators = random.chance(0.1) ? KEY_COMMANDS : COMMANDS_BY_KIND[subject.kind];
      const [name, part] = random.pick(Object.entries(generators));
      if (!LEFT_OUT.test(name)) await this.#call(name, ...wordsOf(part, scene, subject));
      if (this.#count % 50 === 0) await this.#changeLarge();
    }
  }

  async #changeLarge(): Promise<void> {
    await this.#call('LMOVE', 'large list', 'large list', 'LEFT', 'RIGHT');
    await this.#call('ZINCRBY', 'large zset', '7', String(this.#count % 12_000));
    await this.#call('XREADGROUP', 'GROUP', 'workers', 'ann', 'COUNT', '2', 'STREAMS', 'large stream', '>');
    await this.#call('SET', `short-lived ${this.#count}`, '1', 'PX', '100');
  }
}

describe('shiplog import --follow, under random commands and faults', () => {
  for (const program of ['valkey-server', 'redis-server'] as const) {
    it(`ends with an exact copy of ${program}, after a killed primary and a cut link`, async function () {
      requires(this, program);
      const seed = process.env['CI'] === 'true' ? 1_000 : randomInt(2 ** 30);
      await using redis = await RedisServer.start([], program);
      await using stack = new AsyncDisposableStack();
      const cluster = stack.adopt(await TestCluster.create(), (each) => each.dispose());
      const link = stack.adopt(await TcpProxy.to(redis.port), (each) => each.close());
      const [primary, replica] = await cluster.startPair();
      using call = await callerOf(redis.url);
      const writer = new RandomWriter(call, seed);
      const writeDuring = async (work: Promise<unknown>): Promise<void> => {
        const state = { isDone: false };
        const done = work.finally(() => (state.isDone = true));
        while (!state.isDone) await writer.write(20);
        await done;
      };

      await writer.fillLarge();
      await writer.write(5_000);
      await using following = new Following(
        link.url.replace('http', 'redis'),
        [primary, replica],
        INTO_DATABASE,
      );
      await writeDuring(following.caughtUp());
      await writeDuring(primary.kill().then(() => eventually(() => replica.promote())));
      await primary.restart({ follow: replica.url });

      // Redis loses keys and changes others while the link is down.
      link.faultOf = () => ({ cutAfterBytes: 0 });
      link.cutAll();
      await writer.write(5_000);
      link.faultOf = () => ({});
      await writeDuring(following.caughtUp(2));
      await writer.write(5_000);
      await call('DEL', '-', ...((await call('KEYS', 'short-lived *')) as string[]));

      expect(await following.stop(), `seed ${seed}: ${following.stderr}`).to.equal(0);
      expect(following.stderr).to.include('the connection to Redis is back, so all keys are compared again');
      await using gateway = await startLocalGateway([replica]);
      const original = await describeDatabase(redis.url);
      expect(Object.keys(original).length).to.be.above(SCENE_COUNT);
      expect(await describeDatabase(`redis://127.0.0.1:${gateway.port}`), `seed ${seed}`).to.deep.equal(
        original,
      );
    });
  }
});
