import * as fc from 'fast-check';
import { expect } from 'chai';
import { TestCluster } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { type GatewayProcess, spawnGateway } from './gateway-process.ts';
import { Wire } from './wire.ts';
import { freePort } from '../support/free-port.ts';
import { ServerProcess } from '../support/server-process.ts';
import { RECORDED_SCRIPTS } from './lua/recorded-scripts.ts';
import { READ_COLLECTIONS } from './random-collections.ts';
import { STEP } from './random-commands.ts';
import { KEYS } from './random-words.ts';

describe('the gateway beside Valkey', () => {
  let cluster: TestCluster | undefined;
  let gateway: GatewayProcess | undefined;
  let valkey: ServerProcess | undefined;
  let valkeyPort: number;

  before(async function () {
    requires(this, 'valkey-server');
    cluster = await TestCluster.create();
    gateway = await spawnGateway([await cluster.start('node')]);
    valkeyPort = await freePort();
    valkey = await ServerProcess.start({
      command: [
        'valkey-server',
        '--bind',
        '127.0.0.1',
        '--port',
        `${valkeyPort}`,
        '--dir',
        cluster.directory,
        // Otherwise the order of a set depends on whether all its members have been integers.
        '--set-max-intset-entries',
        '0',
        '--save',
        '',
      ],
      isReady: (output) => output.includes('Ready to accept'),
    });
  });
  after(() => Promise.all([valkey?.kill(), gateway?.server.kill(), cluster?.dispose()]));

  it('gives the recorded replies to scripts, and so does Valkey', async () => {
    for (const port of [valkeyPort, gateway!.port]) {
      using wire = new Wire(port);
      await wire.call('hello', '3');
      for (const { script, reply } of Object.values(RECORDED_SCRIPTS).flat()) {
        await wire.call('del', 'key');
        expect(await wire.call('eval', script, '1', 'key', 'argument'), script).to.equal(reply);
      }
    }
  });

  for (const version of ['2', '3']) {
    it(`gives the same replies to random commands, transactions and scripts in RESP${version}`, async () => {
      const property = fc.asyncProperty(fc.array(STEP, { maxLength: 40, size: 'max' }), async (steps) => {
        const [own, expected] = await Promise.all(
          [gateway!.port, valkeyPort].map((port) => play(port, version, steps)),
        );
        for (const [index, line] of own!.entries()) expect(line).to.equal(expected![index]);
      });
      await fc.assert(property, { numRuns: 100, includeErrorInReport: true });
    });
  }
});

/** Returns each command with its reply, and at the end each key's value and rough lifetime. */
async function play(port: number, version: string, steps: readonly string[][][]): Promise<string[]> {
  using wire = new Wire(port);
  await wire.pipeline([['hello', version], ['select', '1'], ['flushdb'], ['select', '0'], ['flushdb']]);
  const lines = [];
  for (const step of [...steps, [['mget', ...KEYS]], READ_COLLECTIONS]) {
    const replies = await wire.pipeline(step);
    lines.push(
      ...replies.map((reply, index) => JSON.stringify([step[index], normalized(step[index]![0]!, reply)])),
    );
  }
  const lifetimes = await wire.pipeline(KEYS.map((key) => ['ttl', key]));
  return [...lines, ...lifetimes.map((reply) => Number(reply.slice(1)).toPrecision(3))];
}

/** KEYS has no order. What becomes of a Lua number that is too large for an integer depends on the processor. */
function normalized(name: string, reply: string): string {
  if (name === 'keys') return reply.split('\r\n').sort().join();
  return name.startsWith('eval') || name === 'exec'
    ? reply.replaceAll(`:${-(2n ** 63n)}`, `:${2n ** 63n - 1n}`)
    : reply;
}
