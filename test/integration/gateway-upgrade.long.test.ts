import { join } from 'node:path';
import { expect } from 'chai';
import { Wire } from '../redis/wire.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { effort } from '../support/effort.ts';
import { freePort } from '../support/free-port.ts';
import { type Release, checkOut, isInHistory } from '../support/previous-version.ts';
import { LAUNCHER } from '../support/program.ts';
import { skipNaming } from '../support/requires.ts';
import { ServerProcess } from '../support/server-process.ts';

/** Its gateways decide all writes themselves, and its nodes run no Redis commands. */
const EARLIER: Release = { version: '0.32.0', commit: '5b2aa2ba' };
const SCRIPT = `local n = redis.call('HGET', KEYS[1], 'n') + 1
  redis.call('HSET', KEYS[1], 'n', n)
  return n`;
/** Both commands count on one field, and return the new count. */
const COMMANDS = [
  ['hincrby', 'shared', 'n', '1'],
  ['eval', SCRIPT, '1', 'shared'],
];

/** A gateway with callers that count without a pause. */
class CountingGateway {
  readonly replies: string[] = [];
  #server: ServerProcess | undefined;
  #callers: Promise<void>[] = [];
  #isCounting = false;

  async start(program: string, nodes: readonly NodeProcess[]): Promise<void> {
    const port = await freePort();
    this.#server = await ServerProcess.start({
      command: [program, 'redis', '--port', String(port), '--url', nodes.map(({ url }) => url).join()],
      isReady: (output) => output.includes('listens at'),
    });
    this.#isCounting = true;
    this.#callers = COMMANDS.map(async (words) => {
      using wire = new Wire(port);
      await wire.call('hsetnx', 'shared', 'n', '0');
      while (this.#isCounting) this.replies.push(await wire.call(...words));
    });
  }

  async stop(): Promise<void> {
    this.#isCounting = false;
    try {
      await Promise.all(this.#callers);
    } finally {
      await this.#server?.kill();
    }
  }
}

describe(`an upgrade from ${EARLIER.version} while three gateways count on one key`, () => {
  let cluster: TestCluster;
  let nodes: NodeProcess[];
  let gateways: CountingGateway[] = [];

  beforeEach(async function () {
    if (!isInHistory(EARLIER)) {
      skipNaming(this, `needs commit ${EARLIER.commit}, which a shallow clone lacks`);
    }
    cluster = await TestCluster.create();
    const earlier = checkOut(EARLIER, join(cluster.directory, 'earlier'));
    const flags = { 'ack-default': 'step', arbiter: `file://${cluster.directory}/arbiter` };
    const primary = await cluster.start('a', flags, earlier);
    nodes = [await cluster.start('b', { ...flags, follow: primary.url }, earlier), primary];
    await untilFailoverIsPossible();
    gateways = [new CountingGateway(), new CountingGateway(), new CountingGateway()];
    for (const gateway of gateways) await gateway.start(earlier, nodes);
    await untilAllHaveCounted();
  });
  afterEach(async () => {
    await Promise.allSettled(gateways.map((gateway) => gateway.stop()));
    await cluster?.dispose();
  });

  // The manual recommends the first order.
  const orders = [
    { name: 'nodes', steps: [upgradeNodes, upgradeGateways] },
    { name: 'gateways', steps: [upgradeGateways, upgradeNodes] },
  ];
  for (const { name, steps } of effort({ quick: orders.slice(0, 1), full: orders })) {
    it(`gives each count once, with the ${name} first`, async () => {
      for (const step of steps) await step();
      await eventually(runsCommandsOnPrimary, 40_000);
      await untilAllHaveCounted();
      await Promise.all(gateways.map((gateway) => gateway.stop()));
      const replies = gateways.flatMap((gateway) => gateway.replies);
      expect(replies.filter((reply) => !reply.startsWith(':'))).to.deep.equal([]);
      const counts = replies.map((reply) => Number(reply.slice(1))).toSorted((a, b) => a - b);
      expect(counts.find((count, index) => count !== index + 1)).to.equal(undefined);
    });
  }

  async function upgradeNodes(): Promise<void> {
    for (const node of nodes) {
      await node.stop();
      node.program = LAUNCHER;
      await node.restart();
      await untilFailoverIsPossible();
      await untilAllHaveCounted();
    }
  }

  async function upgradeGateways(): Promise<void> {
    for (const gateway of gateways) {
      await gateway.stop();
      await gateway.start(LAUNCHER, nodes);
      await untilAllHaveCounted();
    }
  }

  function untilFailoverIsPossible(): Promise<void> {
    return eventually(async () => {
      const statuses = await Promise.all(nodes.map((node) => node.status()));
      return statuses.every(({ inStep, failover }) => inStep && failover!.isPossible);
    });
  }

  function untilAllHaveCounted(): Promise<void> {
    const goals = gateways.map(({ replies }) => replies.length + 30);
    return eventually(() => gateways.every(({ replies }, index) => replies.length >= goals[index]!));
  }

  async function runsCommandsOnPrimary(): Promise<boolean> {
    const answers = await Promise.all(nodes.map((node) => node.request('GET', '/metrics')));
    return answers.some(({ body }) => /^shiplog_redis_transactions_total [1-9]/m.test(body));
  }
});
