/** The primary's log names each bulk change, and a command that really takes it back. */
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { problem } from '../redis/faulty-link.ts';
import { GatewayRig } from '../redis/gateway-rig.ts';
import { type NodeProcess, TestCluster, eventually, pause } from '../support/cluster.ts';
import { LAUNCHER } from '../support/program.ts';

type Entry = Readonly<Record<string, string | number>>;

const TOKEN = 'ops'.padEnd(32, '0');

describe('the log of bulk changes', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    const tokens = `${cluster.directory}/tokens`;
    await writeFile(tokens, `admin name=ops ${TOKEN}\nreplication ${'peer'.padEnd(32, '0')}\n`);
    await writeFile(`${cluster.directory}/token`, TOKEN);
    primary = await cluster.start('primary', { 'token-file': tokens });
    replica = await cluster.start('replica', { 'token-file': tokens, follow: primary.url });
    primary.accessToken = replica.accessToken = TOKEN;
  });
  after(() => cluster.dispose());

  function entriesOf(text: string): Entry[] {
    const lines = primary.stderr.match(/^\{.*\n/gm)!;
    return lines.filter((line) => line.includes(text)).map((line) => JSON.parse(line) as Entry);
  }

  async function entry(message: string, text: string): Promise<Entry> {
    const find = (): Entry | undefined => entriesOf(text).find((each) => each['message'] === message);
    await eventually(() => find() !== undefined);
    return find()!;
  }

  async function runUndoOf({ undo }: Entry): Promise<void> {
    const env = {
      ...process.env,
      SHIPLOG_URL: primary.url,
      SHIPLOG_TOKEN_FILE: `${cluster.directory}/token`,
    };
    await promisify(execFile)('bash', ['-c', `shiplog() { '${LAUNCHER}' "$@"; }; ${undo} --yes`], { env });
  }

  const send = async (node: NodeProcess, method: string, target: string, body?: string): Promise<void> => {
    const headers = { authorization: `Bearer ${TOKEN}` };
    expect(await (await fetch(node.url + target, { method, headers, body: body ?? null })).text()).to.include(
      '"done"',
    );
  };

  async function gatewayWith(keyCount: number): Promise<GatewayRig> {
    const rig = await GatewayRig.start(primary, { access: { token: TOKEN } });
    await rig.wire.call(
      'mset',
      ...Array.from({ length: keyCount }, (_, index) => [`job:${index}`, 'v']).flat(),
    );
    return rig;
  }

  it('has one line for a small FLUSHDB, and none for that of an empty database', async () => {
    await using rig = await gatewayWith(3);
    await rig.wire.call('client', 'setname', 'deploy');
    await rig.wire.call('flushdb');
    await rig.wire.call('flushdb');
    await rig.wire.call('set', 'later', 'v');
    const flush = await entry('a flush is done', rig.prefix);
    expect(flush).to.include({
      token: 'ops',
      command: 'FLUSHDB',
      gateway: 'local-gateway',
      redisClient: `127.0.0.1:${rig.wire.socket.localPort} deploy`,
      keys: 3,
    });

    await runUndoOf(flush);
    expect(await rig.wire.call('dbsize')).to.equal(':4');
    const undo = await entry('an undo is done', rig.prefix);
    expect(undo).to.include({ token: 'ops', keys: 3 });
    expect(entriesOf(rig.prefix).filter(({ command }) => command === 'FLUSHDB')).to.have.length(1);
    await runUndoOf(undo);
    expect(await rig.wire.call('dbsize')).to.equal(':1');
  });

  it('counts all batches and databases of a FLUSHALL', async () => {
    await using rig = await gatewayWith(4_500);
    await rig.wire.call('select', '7');
    await rig.wire.call('set', 'session', 'v');
    await rig.wire.call('flushall');
    const flush = await entry('a flush is done', rig.prefix);
    expect(flush).to.include({ command: 'FLUSHALL', prefix: rig.prefix, keys: 4_501 });
    const lines = entriesOf(rig.prefix).filter(({ command }) => command === 'FLUSHALL');
    expect(lines.map(({ message }) => message)).to.deep.equal(['a flush begins', 'a flush is done']);

    await runUndoOf(flush);
    expect(await rig.wire.call('dbsize')).to.equal(':1');
    await rig.wire.call('select', '0');
    expect(await rig.wire.call('dbsize')).to.equal(':4500');
  });

  it('has a flush that broke off, with an undo for its part', async () => {
    await using rig = await gatewayWith(4_500);
    rig.link.answers = (request) => (request.includes('rows=') ? problem(400, 'bad-request') : undefined);
    expect(await rig.wire.call('flushdb')).to.include('the deletion broke off');
    const flush = await entry('a flush broke off', rig.prefix);
    expect(flush).to.include({ keys: 4_000 });

    await runUndoOf(flush);
    expect(await rig.wire.call('dbsize')).to.equal(':4500');
  });

  describe('with the note of a broken flush still on its way', () => {
    /** The note travels with a batch that deletes nothing. */
    const NOTE = /^POST \/batch(?![^]*"del")[^]*"check"/;

    async function breakFlush(rig: GatewayRig): Promise<void> {
      rig.link.answers = (request) => (request.includes('rows=') ? problem(400, 'bad-request') : undefined);
      rig.link.holds = NOTE;
      expect(await rig.wire.call('flushdb')).to.include('the deletion broke off');
      await rig.link.untilHolding();
      rig.wire.socket.destroy();
    }

    it('gets it from a gateway that is stopping', async () => {
      await using rig = await gatewayWith(4_500);
      await breakFlush(rig);
      const closing = rig.local.gateway.close();
      expect(await Promise.race([closing, pause(200).then(() => 'waits')])).to.equal('waits');
      await rig.link.deliver();
      await closing;
      await entry('a flush broke off', rig.prefix);
    });

    it('is no longer asked to take it once the gateway has stopped', async () => {
      await using rig = await gatewayWith(4_500);
      await breakFlush(rig);
      await rig.clock.stepUntil(rig.local.gateway.close());
      const count = rig.countRequests(NOTE);
      rig.link.cut();
      await pause(500);
      expect(rig.countRequests(NOTE)).to.equal(count);
    });
  });

  it("names the client of a replica, and quotes a range delete's prefix", async () => {
    const prefix = "ann's $x";
    const keys = [1, 2].map((index) => encodeURIComponent(prefix + index));
    for (const key of keys) await primary.set(key, 'v');
    await send(replica, 'DELETE', `/keys?prefix=${encodeURIComponent(prefix)}`);
    const deletion = await entry('a deletion of many keys is done', '$x');
    expect(deletion).to.include({ token: 'ops', keys: 2, forwardedFor: '127.0.0.1' });

    await runUndoOf(deletion);
    expect(await Promise.all(keys.map((key) => primary.get(key)))).to.deep.equal(['v', 'v']);
  });

  it("selects only an import's keys", async () => {
    const lines = ['user1', 'user2', 'user3'].map((key) => `${JSON.stringify({ key, value: 'v' })}\n`);
    await send(primary, 'POST', '/import', lines.join(''));
    const imported = await entry('an import is done', '--prefix user ');
    expect(imported).to.include({ token: 'ops', keys: 3 });

    await runUndoOf(imported);
    expect(await primary.get('user2')).to.equal(undefined);
  });

  /** Imports two keys, and lets another client write a third one between them. Returns the entry of the log. */
  async function importAround(first: string, other: string, last: string): Promise<Entry> {
    const earlierCount = entriesOf('an import is done').length;
    async function* lines(): AsyncGenerator<Buffer> {
      yield Buffer.from(`${JSON.stringify({ key: first, value: 'imported' })}\n`);
      await eventually(async () => (await primary.get(first)) === 'imported');
      await primary.set(other, 'theirs');
      yield Buffer.from(`${JSON.stringify({ key: last, value: 'imported' })}\n`);
    }
    const headers = { authorization: `Bearer ${TOKEN}` };
    await (
      await fetch(`${primary.url}/import`, { method: 'POST', headers, body: lines(), duplex: 'half' })
    ).text();
    await eventually(() => entriesOf('an import is done').length > earlierCount);
    return entriesOf('an import is done').at(-1)!;
  }

  for (const [first, other, last, selection] of [
    ['customer-profiles/ann', 'orders/1', 'customer-profiles/bob', 'PREFIX'],
    ['apples/1', 'orders/2', 'pears/1', 'PREFIX'],
    ['shared/1', 'shared/2', 'shared/3', 'PREFIX'],
    ['again/1', 'again/1', 'again/2', 'PREFIX'],
    ['own/1', 'owner', 'own/2', 'own/'],
    ['grün/ä', 'grün', 'grün/ö', "'grün/'"],
  ] as const) {
    it(`spares a write of ${other} between the imported keys ${first} and ${last}`, async () => {
      const imported = await importAround(first, other, last);
      expect(imported['undo']).to.include(`undo --prefix ${selection} --to`);
      await runUndoOf(imported);
      expect(await primary.get(other)).to.equal('theirs');
    });
  }
});
