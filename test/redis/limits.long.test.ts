/** The limits of docs/redis/commands.md, in programs that the launcher has started, and with an eye on their memory. */
import { join } from 'node:path';
import { expect } from 'chai';
import { MIB } from '../../lib/base/limits.ts';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { requires } from '../support/requires.ts';
import { PeakMemory } from '../faults/torture/checks/process-memory.ts';
import { type GatewayProcess, startGateway } from './gateway-process.ts';
import { Wire } from './wire.ts';

const GATEWAY_GROWTH_BYTES_MAX = 600 * MIB;
const NODE_GROWTH_BYTES_MAX = 250 * MIB;
const ADDED = /^-ERR .*nothing was written: the commands have added more than 201326592 bytes/;
const MEMORY = /^-ERR .*nothing was written: it has used up Lua's 62 MiB of memory/;

/** Each script has the variables `text`, with a megabyte, and `i`. */
const LOOPS: Readonly<Record<string, readonly [body: string, refusal: RegExp]>> = {
  strings: ["redis.call('setrange', 'k' .. i, 8e6, 'x')", ADDED],
  messages: ["redis.pcall('publish', 'channel', text)", ADDED],
  'fields of a hash': ["pcall(redis.call, 'hset', 'k', i, text)", ADDED],
  'elements of a list': ["redis.call('rpush', 'k', text)", ADDED],
  'names of keys': ["redis.call('set', text .. i, '')", ADDED],
  'a table in Lua': ['all[i] = text .. i', MEMORY],
  'replies that it keeps': ["all[i] = redis.pcall('echo', text .. i)", MEMORY],
};

/**
 * Filling the memory can outlast a script's second of CPU time, so the machine's speed would decide which
 * limit ends it. This gateway runs from the sources, because a preloaded module can't reach into a bundle.
 */
async function spawnGatewayWithoutDeadline({ url }: NodeProcess): Promise<GatewayProcess> {
  const port = await freePort();
  const preload = `NODE_OPTIONS=--import=${import.meta.resolve('./without-script-deadline.ts')}`;
  const launcher = join(import.meta.dirname, '../../bin/shiplog');
  return startGateway(port, [
    'env',
    preload,
    launcher,
    'redis',
    `--port=${port}`,
    `--url=${url}`,
    '--timeout=300s',
  ]);
}

describe('the limits of Redis commands', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let gateway: GatewayProcess;
  let wire: Wire;

  before(async function () {
    requires(this, 'linux');
    cluster = await TestCluster.create();
    node = await cluster.start('node');
    gateway = await spawnGatewayWithoutDeadline(node);
    wire = new Wire(gateway.port);
  });
  after(() => Promise.all([gateway?.server.kill(), cluster?.dispose()]));

  async function expectRefusal(commands: readonly (readonly string[])[], refusal: RegExp): Promise<void> {
    const gatewayMemory = PeakMemory.from(gateway.server.child.pid!);
    const nodeMemory = PeakMemory.from(node.pid);
    const reply = (await wire.pipeline(commands)).at(-1)!.slice(0, 200);
    // Chai shortens the value in its own message, which hides the reason for the refusal.
    expect(reply, reply).to.match(refusal);
    expect(gatewayMemory.grownBytes).to.be.below(GATEWAY_GROWTH_BYTES_MAX);
    expect(nodeMemory.grownBytes).to.be.below(NODE_GROWTH_BYTES_MAX);
    expect(await wire.call('dbsize')).to.equal(':0');
    expect(gateway.server.output + node.stderr).not.to.contain('Aborted');
  }

  for (const [name, [body, refusal]] of Object.entries(LOOPS)) {
    it(`end a script that keeps adding ${name}`, async () => {
      const script = `local text, all = ('x'):rep(1e3):rep(1e3), {} for i = 1, 1e9 do ${body} end`;
      await expectRefusal([['eval', script, '0']], refusal);
    });
  }

  it('end a transaction that extends many strings', async () => {
    const writes = Array.from({ length: 1_000 }, (_, index) => ['setrange', `k${index}`, '16000000', 'x']);
    await expectRefusal([['multi'], ...writes, ['exec']], ADDED);
  });

  it('refuse values beyond a batch before they leave their thread', async () => {
    const script = "for i = 1, 5 do redis.call('setrange', 'k' .. i, 8e6, 'x') end";
    await expectRefusal([['eval', script, '0']], /^-ERR .*the commands write 40000005 bytes/);
  });

  it('let a script replace a value any number of times', async () => {
    const script = `for i = 1, 30 do redis.call('setrange', 'k', 8e6, i) end return redis.call('del', 'k')`;
    expect(await wire.call('eval', script, '0')).to.equal(':1');
  });
});
