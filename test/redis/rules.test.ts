/** Each test fails without the rule of lib/redis/gateway/README.md that its group names. */
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { PROBE } from './faulty-link.ts';
import { GatewayRig, READS, WRITES } from './gateway-rig.ts';
import { describeOnBothPaths } from './write-paths.ts';

const SET_UNDECLARED = `eval "redis.call('set', 'k', 'old')"`;

/** Resolves when a write of another key, which was sent after all commands so far, has been answered. */
async function expectUnrelatedWriteToPass(rig: GatewayRig): Promise<void> {
  expect(await rig.connect().call('set', 'unrelated', 'new')).to.equal('+OK');
}

describeOnBothPaths("the gateway's rules", (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => (rig = await GatewayRig.start(node, { path })));
  afterEach(() => rig[Symbol.asyncDispose]());

  describe('fresh reads', () => {
    it('asks again if a node says that its answer may be old', async () => {
      await rig.wire.call('set', 'k', 'new');
      const headers = { 'shiplog-step': 'behind', 'shiplog-position': '1.aaaa-1' };
      const stale = [{ status: 200, headers, body: 'old' }];
      rig.link.answers = (request) => (READS.test(request) ? stale.pop() : undefined);
      expect(await rig.wire.call('get', 'k')).to.equal('$3 new');
      expect(stale).to.deep.equal([]);
    });
  });

  describe('key queues', () => {
    it('runs the writes of a key in their order, and those that have waited as one batch', async () => {
      const wires = [await rig.sendAndHold('append k a\r\n')];
      for (const letter of 'bcd') wires.push(await rig.send(`append k ${letter}\r\n`));
      await rig.link.deliver();
      for (const wire of wires) await rig.halfClose(wire);
      await rig.clock.stepUntil(Promise.all(wires.map(({ closed }) => closed)), 1);
      expect([await rig.stored('k'), rig.countRequests(WRITES)]).to.deep.equal(['abcd', 2]);
    });
  });

  describe('placeholders', () => {
    for (const [waiting, later, expected] of [
      ['set k old', 'set k new', 'new'],
      ['set k old', 'flushdb', undefined],
      ['set k old', `eval redis.call('set','k','new') 0`, 'new'],
      [`${SET_UNDECLARED} 0`, 'set k new', 'new'],
      ['flushall', 'set k new', 'new'],
    ] as const) {
      it(`keeps ${waiting} of a half-closed client ahead of a later ${later}`, async () => {
        const parting = await rig.sendAndHold(`set first 1\r\nselect 0\r\n${waiting}\r\n`, /first/);
        await rig.halfClose(parting);
        const answer = rig.wire.call(...later.split(' '));
        // Without the rule, the later write is answered within the time of some reads.
        for (let count = 0; count < 5; count += 1) await rig.connect().call('get', 'k');
        await Promise.race([answer, rig.connect().call('eval_ro', 'return 1', '0')]);
        for (let count = 0; count < 5; count += 1) await rig.connect().call('get', 'k');
        await rig.link.deliver();
        expect(await parting.closed).not.to.match(/^-/m);
        expect(await answer).not.to.match(/^-/);
        expect(await rig.stored('k')).to.equal(expected);
      });
    }

    it('ends the placeholder of a half-closed client that goes on reading', async () => {
      const commands = ['set first 1', 'set second 1', 'set third 1', 'flushdb'];
      await rig.halfClose(
        await rig.sendAndHold(commands.map((each) => `${each}\r\nselect 0\r\n`).join(''), /first/),
      );
      for (const next of [/second/, /third/]) {
        rig.clock.advanceSync(400);
        await rig.link.deliver(next);
        await rig.link.untilHolding();
      }
      await expectUnrelatedWriteToPass(rig);
    });
  });

  describe('abandonment', () => {
    it('drops the waiting commands of a client that gives up after 0.1 s', async () => {
      await rig.sendAndHold('set k first\r\n');
      const second = await rig.send('set k second\r\nselect 0\r\nset next second\r\n');
      expect(await rig.giveUp(second)).to.match(/^-ERR timeout: the connection is ending/);
      await rig.link.deliver();
      expect(await rig.wire.call('append', 'k', '!')).to.equal(':6');
      expect(rig.countRequests(/second/)).to.equal(0);
    });

    it('leaves the writes of a client that has given up out of the batch of its group', async () => {
      await rig.sendAndHold('set k first\r\n');
      const impatient = await rig.send('append k impatient\r\n');
      await rig.send('append k patient\r\n');
      await rig.link.deliver(path === 'primary' ? new RegExp(PROBE) : READS);
      await rig.link.untilHolding();
      expect(await rig.giveUp(impatient)).to.match(/^-ERR timeout/);
      await rig.link.deliver();
      expect(await rig.wire.call('getdel', 'k')).to.equal('$12 firstpatient');
    });

    it('counts the timeout from the arrival, so that a command behind a stuck one is never sent', async () => {
      const sender = await rig.sendAndHold('set k first\r\nselect 0\r\nget second\r\n');
      rig.clock.advanceSync(30_100);
      await rig.halfClose(sender);
      expect(await sender.closed).to.match(/^-ERR outcome-unknown.*\r\n\+OK\r\n-ERR timeout/);
      expect(rig.countRequests(/second/)).to.equal(0);
    });

    it('lets the batch of a client that has given up finish, so that the next write need not resolve it', async () => {
      expect(await rig.giveUp(await rig.sendAndHold('incr k\r\n'))).to.match(/^-ERR outcome-unknown/);
      await rig.link.deliver();
      expect([await rig.wire.call('incr', 'k'), rig.countRequests(WRITES)]).to.deep.equal([':2', 2]);
    });
  });

  describe('batches in order', () => {
    for (const [abandoned, later, expected] of [
      ['set k old', 'set k new', 'new'],
      ['set k old', 'getdel k', undefined],
      ['set k old', 'flushdb', undefined],
      ['set k old', 'flushall', undefined],
      [`${SET_UNDECLARED} 0`, 'mset k new', 'new'],
      ['flushdb', 'set other new', undefined],
    ] as const) {
      it(`resolves ${abandoned}, which was given up without an answer, before ${later}`, async () => {
        await rig.wire.call('set', 'other', 'first');
        expect(await rig.giveUp(await rig.sendAndHold(`${abandoned}\r\n`))).to.match(/^-ERR outcome-unknown/);
        rig.link.cut();
        expect(await rig.wire.call(...later.split(' '))).not.to.match(/^-/);
        const other = await rig.stored('other');
        await rig.link.deliver();
        expect([await rig.stored('k'), await rig.stored('other')]).to.deep.equal([expected, other]);
      });
    }
  });

  describe('a time for each command', () => {
    it('gives the scripts of one group rising times, and each script one time', async () => {
      const script =
        "local a, b = redis.call('time'), redis.call('time') return (a[1] - b[1]) .. (a[2] - b[2]) .. ' ' .. a[1] .. string.format('%06d', a[2])";
      const call = ['eval', script, '1', 'k'];
      const replies = [
        ...(await rig.wire.pipeline([call, call, call])),
        ...(await rig.wire.pipeline([call])),
      ];
      const times = replies.map((reply) => Number(/\n00 (\d+)/.exec(reply)![1]));
      expect(times).to.deep.equal([...new Set(times)].sort((one, other) => one - other));
    });
  });

  describe('a stop ends', () => {
    it('fails a WAIT that would go on for ever', async () => {
      const waiting = await rig.send('wait 1 0\r\n');
      await rig.clock.stepUntil(rig.local.gateway.close());
      expect(await waiting.closed).to.match(/^-ERR the gateway is stopping/);
    });

    it('lets a transaction finish', async () => {
      await rig.wire.call('multi');
      const closing = rig.local.gateway.close();
      await rig.wire.call('incr', 'k');
      rig.clock.advanceSync(2_000);
      await eventually(async () => (await rig.wire.call('echo', 'still')) === '+QUEUED');
      expect(await rig.wire.call('exec')).to.equal('*2 :1 $5 still');
      await rig.clock.stepUntil(closing);
    });
  });
});

describe('the rules of the optimistic run', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => (rig = await GatewayRig.start(node, { path: 'optimistic' })));
  afterEach(() => rig[Symbol.asyncDispose]());

  describe('commit conditions', () => {
    async function overtake(commands: string, key: string): Promise<void> {
      const sender = await rig.sendAndHold(commands);
      await node.set(`${rig.prefix}0/${key}`, 'other');
      await rig.link.deliver();
      await rig.halfClose(sender);
      await rig.clock.stepUntil(sender.closed, 1);
    }

    it('starts over if another writer has changed the key', async () => {
      await rig.wire.call('set', 'k', 'first');
      await overtake('append k !\r\n', 'k');
      expect(await rig.stored('k')).to.equal('other!');
    });

    it('starts over if another writer has created a key that was only read', async () => {
      await overtake('multi\r\nexists source\r\ncopy source k\r\nset done 1\r\nexec\r\n', 'source');
      expect(await rig.stored('k')).to.equal('other');
    });
  });

  // On the primary's path, a script that stays unanswered holds up every write of its database.
  describe('placeholders and the order of batches, for the known keys of a script', () => {
    it('holds up no other key behind a script that declares its keys', async () => {
      await rig.halfClose(await rig.sendAndHold(`${SET_UNDECLARED} 1 k\r\n`, /old/));
      await expectUnrelatedWriteToPass(rig);
    });

    it('runs the scripts of half-closed clients side by side', async () => {
      rig.link.holds = WRITES;
      await rig.halfClose(await rig.send(`${SET_UNDECLARED} 0\r\n`));
      await rig.halfClose(await rig.send(`eval "redis.call('set', 'other', 'old')" 0\r\n`));
      await eventually(() => rig.countRequests(/other/) > 0);
    });

    it('sends a write only after an earlier batch that has its key without declaring it', async () => {
      await rig.sendAndHold(`${SET_UNDECLARED} 0\r\n`, /old/);
      const later = rig.wire.call('set', 'k', 'new');
      await expectUnrelatedWriteToPass(rig);
      await expectUnrelatedWriteToPass(rig);
      await rig.link.deliver();
      await later;
      expect(await rig.stored('k')).to.equal('new');
    });
  });

  describe('scripts that wait for rows', () => {
    const WALK =
      "local key, steps = KEYS[1], 0 while key do key = redis.call('get', key) steps = steps + 1 end return steps";
    const LENGTH = 60;

    beforeEach(async () => {
      const links = Array.from({ length: LENGTH }, (_, index) => [`step${index}`, `step${index + 1}`]);
      await rig.wire.call('mset', ...links.flat());
    });

    it('reads each key of a long chain only a few times', async () => {
      expect(await rig.wire.call('eval', WALK, '1', 'step0')).to.equal(`:${LENGTH + 1}`);
      expect(rig.countRequests(/step10\b.*$/)).to.be.at.most(3);
    });

    it('runs other scripts meanwhile, and counts no waiting against the time limit', async () => {
      rig.link.holds = /step30\b/;
      const walk = rig.wire.call('eval', WALK, '1', 'step0');
      await rig.link.untilHolding();
      expect(await rig.connect().call('eval', "return redis.call('incr', KEYS[1])", '1', 'lock')).to.equal(
        ':1',
      );
      rig.clock.advanceSync(2_000);
      await rig.link.deliver();
      expect(await walk).to.equal(`:${LENGTH + 1}`);
    });

    it('replies from the rows of one moment', async () => {
      rig.link.holds = /step30\b/;
      const walk = rig.wire.call('eval', WALK, '1', 'step0');
      await rig.link.untilHolding();
      await node.set(`${rig.prefix}0/step20`, 'nowhere');
      await rig.link.deliver();
      expect(await walk).to.equal(':22');
    });
  });

  describe('incomplete evaluations', () => {
    for (const script of [
      "repeat until redis.call('get', 'k3')",
      "repeat local _, found = pcall(redis.call, 'del', 'k3') until found == 1",
      "local n = 0 repeat n = n + 1 until redis.call('exists', 'k' .. n) == 1",
      "local value = redis.call('get', 'k3') while not value do end",
    ]) {
      it(`ends a loop that only a missing row keeps going: ${script}`, async () => {
        await rig.wire.call('set', 'k3', 'v');
        expect(await rig.wire.call('eval', script, '0')).to.equal('$-1');
      });
    }

    it('finds a thousand keys with one read', async () => {
      const script =
        "for n = 1, 1000 do redis.call('hget', 'k' .. n, 'tags') redis.call('del', 'k' .. n) end";
      await rig.wire.call('eval', script, '0');
      expect(rig.countRequests(/0\/k\d/)).to.equal(1);
    });

    it('finds a key that is made from the time', async () => {
      const script = "local now = redis.call('time') return redis.call('incr', 'at' .. now[1] .. now[2])";
      expect(await rig.wire.call('eval', script, '0')).to.equal(':1');
      expect(rig.countRequests(/at\d{10}/)).to.equal(2);
    });

    it('gives any other script a time that is later than its rows', async () => {
      const now = "local now = redis.call('time') now = now[1] * 1e6 + now[2]";
      rig.link.holds = /0(\/|%2F)last/;
      const reply = rig.wire.call('eval', `${now} return now - (redis.call('get', 'last') or 0)`, '0');
      await rig.link.untilHolding();
      rig.link.holds = undefined;
      await rig.connect().call('eval', `${now} redis.call('set', 'last', now)`, '0');
      await rig.link.deliver();
      expect(await reply).to.match(/^:\d{1,9}$/);
    });
  });
});
