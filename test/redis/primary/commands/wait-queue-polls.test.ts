/** The primary's side of blocked commands, on a fake clock. lib/redis/gateway/blocking/README.md has the rules. */
import { expect } from 'chai';
import type { RegistrationWrite } from '../../../../lib/redis/primary/commands/redis-write.ts';
import { Grant } from '../../../../lib/http/access/grant.ts';
import { SESSION_LIFE_MS, type WaitQueueAnswer } from '../../../../lib/redis/protocol/wait-queue-document.ts';
import { type Machine, MemoryCluster } from '../../../support/memory-cluster.ts';
import { promote } from '../../../cluster/promotion/three-nodes.ts';
import { documentOf, executeRedis, newRequest } from './redis-request.ts';

/** Polls until one of its blocked commands ends. Its connection stays open if it freezes, as behind a proxy. */
class PollingGateway {
  grant = Grant.ANONYMOUS;
  /** A frozen gateway sends no further poll. */
  isFrozen = false;
  pollCount = 0;
  /** The connection of the latest poll. */
  connection = { isGone: false, onGone: () => () => {} };
  /** The JSON of the command's outcome, or `session ended`. */
  outcome: string | undefined;
  readonly #primary: Machine;
  #session = '';

  constructor(primary: Machine) {
    this.#primary = primary;
  }

  async block(...commands: string[]): Promise<void> {
    this.#session = (await this.#poll([], [])).session;
    const terms = { grant: this.grant, durability: {}, needsRecord: false, noteKey: () => {} };
    const places = commands.map((command, index) => {
      const write = { ...terms, document: documentOf([command]), request: newRequest() };
      return { id: `place${index}`, write, waitedMs: 0, isRepeated: false };
    });
    void this.keepPolling(places);
  }

  async keepPolling(places: RegistrationWrite[] = [], withdrawals: string[] = []): Promise<void> {
    this.isFrozen = false;
    while (!this.isFrozen && this.outcome === undefined) {
      this.pollCount += 1;
      const { session, outcomes } = await this.#poll(places.splice(0), withdrawals.splice(0));
      this.outcome = session === this.#session ? JSON.stringify(outcomes[0]?.[1]) : 'session ended';
    }
  }

  async #poll(places: RegistrationWrite[], withdrawals: string[]): Promise<WaitQueueAnswer> {
    const caller = (this.connection = { ...this.connection, isGone: false });
    const poll = { session: this.#session, number: this.pollCount, places, withdrawals, caller };
    const { text } = await executeRedis(this.#primary.node, [], { grant: this.grant, poll });
    return JSON.parse(text) as WaitQueueAnswer;
  }
}

describe('a blocked command on the primary', () => {
  let cluster: MemoryCluster;
  let primary: Machine;
  let replica: Machine;
  let gateways: PollingGateway[];

  beforeEach(async () => {
    ({ cluster, primary, replica } = await MemoryCluster.pair());
    gateways = [];
  });
  afterEach(() => {
    for (const gateway of gateways) gateway.isFrozen = true;
    return cluster.stopAll();
  });

  async function run(command: string, grant = Grant.ANONYMOUS): Promise<unknown> {
    const { text } = await cluster.clock.until(executeRedis(primary.node, [command], { grant }));
    return (JSON.parse(text) as { results: unknown[][] }).results[0]![0];
  }

  async function block(command = 'blpop jobs 0'): Promise<PollingGateway> {
    const gateway = new PollingGateway(primary);
    gateways.push(gateway);
    await cluster.clock.until(gateway.block(command));
    await cluster.clock.advance(1);
    return gateway;
  }

  async function freeze(frozen: readonly PollingGateway[], durationMs = 150): Promise<void> {
    for (const gateway of frozen) gateway.isFrozen = true;
    await cluster.clock.advance(durationMs);
  }

  async function outcomeOf(gateway: PollingGateway): Promise<string> {
    await cluster.clock.untilTrue(() => gateway.outcome !== undefined, 5_000);
    return gateway.outcome!;
  }

  async function durationMsOf(command: string): Promise<number> {
    const startMs = cluster.clock.monotonicMs();
    await run(command);
    return cluster.clock.monotonicMs() - startMs;
  }

  describe('liveness check', () => {
    for (const [command, push] of [
      ['blpop jobs 0', 'rpush jobs mail'],
      ['blmove jobs active left left 0', 'rpush jobs mail'],
      ['bzpopmin jobs 0', 'zadd jobs 1 mail'],
      ['xreadgroup group g ann block 0 streams s >', 'xadd s 1 job mail'],
    ] as const) {
      for (const silenceMs of [150, 700, 1_500]) {
        it(`takes nothing for ${command} after ${silenceMs} ms of silence`, async () => {
          await run('xgroup create s g 0 mkstream');
          await freeze([await block(command)], silenceMs);
          await run(push);
          await cluster.clock.advance(SESSION_LIFE_MS);
          expect(JSON.stringify(await run(command))).to.include('mail');
        });
      }
    }

    it('takes nothing from a push that it can not share an evaluation batch with', async () => {
      await freeze([await block()]);
      await run('rpush jobs mail', new Grant({ name: 'sender' }));
      expect(await run('llen jobs')).to.equal(1);
    });

    it('serves a live gateway behind many dead ones, and delays only the first push', async () => {
      for (let count = 0; count < 8; count += 1) await block();
      const live = await block();
      await freeze(gateways.slice(0, -1));
      expect(await durationMsOf('rpush jobs mail')).to.be.at.most(1_000);
      expect(await outcomeOf(live)).to.include('mail');
      expect(await durationMsOf('rpush jobs other')).to.be.below(50);
      expect(await run('llen jobs')).to.equal(1);
    });

    it('asks only the gateway that gets the job, and keeps the order', async () => {
      const [older, younger] = [await block(), await block()];
      await cluster.clock.advance(150);
      expect(await durationMsOf('rpush jobs mail')).to.be.below(50);
      expect(await outcomeOf(older)).to.include('mail');
      expect([older.pollCount, younger.pollCount]).to.deep.equal([2, 1]);
    });

    it('does not ask a gateway that has just polled', async () => {
      const gateway = await block();
      await run('rpush jobs mail');
      expect(await outcomeOf(gateway)).to.include('mail');
      expect(gateway.pollCount).to.equal(1);
    });

    describe('after the connection of an answered poll has closed', () => {
      /** Returns a gateway whose latest poll was answered a moment ago, for a second command. */
      async function disconnected(): Promise<PollingGateway> {
        const gateway = new PollingGateway(primary);
        gateways.push(gateway);
        await cluster.clock.until(gateway.block('blpop other 0', 'blpop jobs 0'));
        await cluster.clock.advance(1);
        await run('rpush other mail');
        await outcomeOf(gateway);
        gateway.connection.isGone = true;
        return gateway;
      }

      it('takes nothing', async () => {
        await disconnected();
        await run('rpush jobs mail');
        expect(await run('llen jobs')).to.equal(1);
      });

      it('serves the next poll, because a proxy may close each connection', async () => {
        const gateway = await disconnected();
        const pushing = executeRedis(primary.node, ['rpush jobs letter']);
        await cluster.clock.advance(1);
        gateway.outcome = undefined;
        void gateway.keepPolling();
        await cluster.clock.until(pushing);
        expect(await outcomeOf(gateway)).to.include('letter');
      });
    });

    it('does not wait for a command that takes nothing', async () => {
      await freeze([await block('xread block 0 streams s 0')]);
      expect(await durationMsOf('xadd s 1 job mail')).to.be.below(50);
    });

    for (const withdrawals of [[], ['place0']]) {
      it(`serves a skipped command at its next poll, with ${withdrawals.length} withdrawals`, async () => {
        const gateway = await block();
        await freeze([gateway]);
        await run('rpush jobs mail');
        expect(await run('llen jobs')).to.equal(1);
        void gateway.keepPolling([], [...withdrawals]);
        expect(await outcomeOf(gateway)).to.include('mail');
      });
    }
  });

  it('ends when its gateway polls with other rights', async () => {
    const gateway = await block();
    gateway.grant = new Grant({ prefixes: ['other/'] });
    await cluster.clock.untilTrue(() => gateway.pollCount === 2);
    await run('rpush jobs mail');
    expect([await outcomeOf(gateway), await run('llen jobs')]).to.deep.equal(['null', 1]);
  });

  it('is not served by a former primary that is promoted again', async () => {
    const gateway = await block();
    const startMs = cluster.clock.monotonicMs();
    await freeze([gateway], 500);
    await promote(cluster, replica);
    await cluster.clock.until(replica.put('key', 'value'));
    await cluster.clock.untilTrue(() => primary.get('key') === 'value');
    await promote(cluster, primary);
    void gateway.keepPolling();
    await run('rpush jobs mail');
    expect(cluster.clock.monotonicMs() - startMs, 'no timeout has ended it').to.be.below(SESSION_LIFE_MS);
    expect([await outcomeOf(gateway), await run('llen jobs')]).to.deep.equal(['session ended', 1]);
  });
});
