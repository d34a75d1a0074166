/** SELECT in transactions and scripts, together with the gateway's other features. The recorded cases have its replies. */
import { writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { GatewayRig, type RigOptions } from './gateway-rig.ts';
import { type LocalGateway, startLocalGateway } from './local-gateway.ts';
import { Wire } from './wire.ts';
import { describeOnBothPaths } from './write-paths.ts';

type Commands = readonly string[];

const [ADMIN, NARROW, TENANT] = ['admin', 'narrow', 'tenant'].map((name) => name.padEnd(32, '0'));
const RUN_ALL = `
  local reply
  for _, command in ipairs(ARGV) do
    local words = {}
    for word in command:gmatch('%S+') do words[#words + 1] = word end
    reply = redis.pcall(unpack(words))
  end
  return reply`;
const LOCK = "redis.pcall('select', ARGV[1]) return redis.call('set', KEYS[1], 'mine', 'NX')";

/** Each form runs the commands atomically, and leaves the connection in database 0. */
const FORMS: Readonly<Record<string, (commands: Commands) => string[][]>> = {
  transaction: (commands) => ['multi', ...commands, 'select 0', 'exec'].map(wordsOf),
  script: (commands) => [['eval', RUN_ALL, '0', ...commands]],
};

describeOnBothPaths('SELECT', (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;
  let resources: AsyncDisposableStack;

  before(async () => {
    cluster = await TestCluster.create();
    const tokens = [
      `admin ${ADMIN}`,
      `client-write prefix=narrow/0/ ${NARROW}`,
      ...Object.keys(FORMS).map(
        (form) => `client-write name=${form} prefix=${form}/ quota=64KiB ${TENANT}${form}`,
      ),
    ];
    await writeFile(`${cluster.directory}/tokens`, `${tokens.join('\n')}\n`);
    node = await cluster.start('node', {
      'token-file': `${cluster.directory}/tokens`,
      evict: 'bounded/1/=1MiB,all',
    });
    node.accessToken = ADMIN;
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    resources = new AsyncDisposableStack();
    rig = await start();
  });
  afterEach(() => resources.disposeAsync());

  async function start(options: RigOptions = {}): Promise<GatewayRig> {
    return resources.use(await GatewayRig.start(node, { path, access: { token: ADMIN }, ...options }));
  }

  function writeRoutes(): string[] {
    return rig.link.requests.flatMap((request) => /^POST \/(?:redis|batch)/.exec(request) ?? []);
  }

  /** Starts a second gateway with a real clock, which leases and blocked commands need. */
  async function startOther(): Promise<{ readonly local: LocalGateway; readonly wire: Wire }> {
    const local = resources.use(
      await startLocalGateway([node], { prefix: rig.prefix, access: { token: ADMIN } }),
    );
    return { local, wire: resources.use(new Wire(local.port)) };
  }

  for (const [form, commandsOf] of Object.entries(FORMS)) {
    const run = async (wire: Wire, ...commands: Commands): Promise<string> =>
      textOf((await wire.pipeline(commandsOf(commands))).at(-1)!);

    describe(`in a ${form}`, () => {
      for (const command of ['get secret', 'exists secret', 'keys *', 'set secret theirs', 'del secret']) {
        it(`applies nothing if the token does not cover the database of ${command}`, async () => {
          await node.set('narrow/1/secret', 'hidden');
          const { wire } = await start({ prefix: 'narrow/', access: { token: NARROW } });
          expect(await run(wire, 'set own 1', 'select 1', command)).to.match(/^-ERR prefix-required/);
          expect(await node.get('narrow/0/own')).to.equal(undefined);
          expect(await node.get('narrow/1/secret')).to.equal('hidden');
        });
      }

      it('applies nothing at a full quota, but allows a removal', async () => {
        const { wire } = await start({ prefix: `${form}/`, access: { token: TENANT + form } });
        await run(wire, 'set kept 1', 'select 1', `set large ${'x'.repeat(100_000)}`);
        await eventually(async () => (await wire.call('append', 'probe', 'x')).includes('quota-exceeded'));
        expect(await run(wire, 'del kept', 'select 1', 'set new value')).to.match(/^-ERR quota-exceeded/);
        expect(await node.get(`${form}/0/kept`)).to.equal('1');
        await run(wire, 'select 1', 'del large');
        expect(await node.get(`${form}/1/large`)).to.equal(undefined);
      });

      it("obeys the selected database's bound", async () => {
        const { wire } = await start({ prefix: 'bounded/' });
        expect(await run(wire, 'set half 1', 'select 1', 'rpush jobs a')).to.include('evictable-queue');
        expect(await node.get('bounded/0/half')).to.equal(undefined);
        const value = 'x'.repeat(300_000);
        for (let count = 0; count < 6; count += 1) {
          await run(wire, `set ${form}${count} kept`, 'select 1', `set ${form}${count} ${value}`);
        }
        await eventually(async () => (await node.get(`bounded/1/${form}0`)) === undefined);
        expect(await node.get(`bounded/0/${form}0`)).to.equal('kept');
      });

      it("invalidates another gateway's cached copy", async () => {
        const { local, wire } = await startOther();
        await wire.pipeline(['select 1', 'set k old'].map(wordsOf));
        await eventually(async () => {
          await wire.call('get', 'k');
          return local.gateway.figures().nearCache.hits > 0;
        });
        await run(rig.wire, 'select 1', 'set k new');
        expect(await wire.call('get', 'k')).to.equal('$3 new');
      });

      it('tracks a key that it reads in the selected database', async () => {
        const { wire } = await startOther();
        await wire.pipeline(['hello 3', 'client tracking on'].map(wordsOf));
        await run(wire, 'select 1', 'get k');
        await run(rig.wire, 'select 1', 'set k new');
        expect(textOf((await wire.take(1))[0]!)).to.equal('>2 $10 invalidate *1 $1 k');
      });

      it('aborts an EXEC that watches the key in the selected database, and no other', async () => {
        const [inZero, inOne] = [rig.connect(), rig.connect()];
        await inZero.pipeline(['watch k', 'select 1'].map(wordsOf));
        await inOne.pipeline(['select 1', 'watch k', 'select 0'].map(wordsOf));
        await run(rig.wire, 'select 1', 'set k 1', 'del k');
        const claim = ['multi', 'incr claims', 'exec'].map(wordsOf);
        expect((await inZero.pipeline(claim)).at(-1)).to.equal('*1\r\n:1\r\n');
        expect((await inOne.pipeline(claim)).at(-1)).to.equal('*-1\r\n');
      });

      it('names the right database in keyspace notifications', async () => {
        await rig.wire.call('config', 'set', 'notify-keyspace-events', 'EA');
        const { wire } = await startOther();
        await wire.call('psubscribe', '__keyevent@*__:set');
        await run(rig.wire, 'set zero 1', 'select 7', 'set seven 1');
        const events = (await wire.take(2)).map((message) => textOf(message).split(' ').slice(-3).join(' '));
        expect(events).to.have.members(['__keyevent@0__:set $4 zero', '__keyevent@7__:set $5 seven']);
      });

      it('wakes the client that is blocked in the selected database', async () => {
        const { local, wire } = await startOther();
        using inZero = new Wire(local.port);
        await wire.call('select', '1');
        const pops = [inZero, wire].map((each) => each.call('blpop', 'jobs', '0'));
        await eventually(async () => local.gateway.figures().blockedClients === 2);
        await run(rig.wire, 'select 1', 'rpush jobs one');
        expect(await pops[1]).to.equal('*2 $4 jobs $3 one');
        await run(rig.wire, 'rpush jobs zero', 'select 1');
        expect(await pops[0]).to.equal('*2 $4 jobs $4 zero');
      });

      it("keeps the order of a connection's pipelined writes", async () => {
        const appendAlone = (text: string): string[][] =>
          ['select 1', `append k ${text}`, 'select 0'].map(wordsOf);
        const round = [...appendAlone('a'), ...commandsOf(['select 1', 'append k b']), ...appendAlone('c')];
        await rig.wire.pipeline([...round, ...round, ...round]);
        expect(await node.get(`${rig.prefix}1/k`)).to.equal('abcabcabc');
      });

      it('runs again if a key of the selected database changes before the commit', async () => {
        rig.link.holds = /^POST \/batch/;
        const reply = run(rig.wire, 'incr n', 'select 1', 'incr n');
        await rig.link.untilHolding();
        await node.set(`${rig.prefix}1/n`, '10');
        await rig.link.deliver();
        await rig.clock.stepUntil(reply);
        expect([await rig.stored('n'), await node.get(`${rig.prefix}1/n`)]).to.deep.equal(['1', '11']);
      });
    });
  }

  it('keeps transactions of different databases apart while they wait for the same key', async () => {
    const first = await rig.sendAndHold('append shared a\r\n');
    const wires = [
      await rig.send('multi\r\nappend shared b\r\nset own zero\r\nexec\r\n'),
      await rig.send('select 1\r\nmulti\r\nset own one\r\nselect 0\r\nappend shared c\r\nexec\r\n'),
    ] as const;
    await rig.link.deliver();
    await rig.clock.stepUntil(Promise.all([first.take(1), wires[0].take(4), wires[1].take(6)]));
    const stored = ['0/shared', '0/own', '1/own'].map((key) => node.get(rig.prefix + key));
    expect(await Promise.all(stored)).to.deep.equal(['abc', 'zero', 'one']);
  });

  it('lets no write overtake what a closed connection has left behind a transaction', async () => {
    const closed = await rig.sendAndHold('multi\r\nselect 1\r\nset a 1\r\nexec\r\nset k old\r\n');
    await rig.halfClose(closed);
    rig.link.holds = undefined;
    const later = await rig.send('select 1\r\nset k new\r\n');
    await rig.connect().call('set', 'unrelated', '1');
    await rig.link.deliver();
    await rig.clock.stepUntil(Promise.all([later.take(2), closed.closed]));
    expect(await node.get(`${rig.prefix}1/k`)).to.equal('new');
  });

  it('finds the databases under a prefix that ends in a digit', async () => {
    const prefix = `${rig.prefix}site1`;
    const { wire } = await start({ prefix });
    for (const index of ['0', '10', '2']) {
      expect(await wire.call('eval', LOCK, '1', 'k', index)).to.equal('+OK');
    }
    for (const index of ['0', '10', '2']) expect(await node.get(`${prefix}${index}/k`)).to.equal('mine');
  });

  if (path !== 'primary') return;

  for (const command of ['incr', 'get']) {
    it(`sends the primary no command for a key that a script's ${command} has reserved`, async () => {
      const source = `redis.call('incr', 'runs') redis.call('select', 0) return redis.call('${command}', 'n')`;
      const script = await rig.sendAndHold(`select 1\r\neval "${source}" 0\r\n`, /^POST \/batch/);
      const append = await rig.send('append n 0\r\n');
      await node.set(`${rig.prefix}0/n`, '4');
      rig.link.requests.length = 0;
      await rig.link.deliver();
      await rig.clock.stepUntil(Promise.all([script.take(2), append.take(1)]));
      expect(writeRoutes()).to.deep.equal(['POST /batch', 'POST /redis']);
    });
  }

  it("costs no request if it names the connection's database, and asks the primary only once if not", async () => {
    const inOne = rig.connect();
    await inOne.call('select', '1');
    const routesOf = async (wire: Wire, key: string): Promise<string[]> => {
      rig.link.requests.length = 0;
      // Larger steps would reach the command's timeout while a thread is still loading Lua.
      expect(await rig.clock.stepUntil(wire.call('eval', LOCK, '1', key, '0'), 1)).to.equal('+OK');
      return writeRoutes();
    };
    expect(await routesOf(inOne, 'a')).to.include('POST /redis');
    expect(await routesOf(inOne, 'b')).to.deep.equal(['POST /batch']);
    expect(await routesOf(rig.wire, 'c')).to.deep.equal(['POST /redis']);
  });
});

function wordsOf(command: string): string[] {
  return command.split(' ');
}

function textOf(reply: string): string {
  return reply.replaceAll('\r\n', ' ').trimEnd();
}
