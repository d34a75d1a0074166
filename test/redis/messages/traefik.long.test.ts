import { expect } from 'chai';
import { TestCluster, eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { requires } from '../../support/requires.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { restartGateway, spawnGateway } from '../gateway-process.ts';
import { Wire } from '../wire.ts';

describe("Traefik's Redis provider", () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await TestCluster.create();
  });
  after(() => cluster.dispose());

  it('serves a new route and drops a deleted one, also after a failover and a restart of its gateway', async function () {
    requires(this, 'traefik');
    const [primary, replica] = await cluster.startPair({ arbiter: `file://${cluster.directory}/arbiter` });
    await using stack = new AsyncDisposableStack();
    const gateway = stack.use(await spawnGateway([primary, replica]));
    const wire = stack.use(new Wire(stack.use(await spawnGateway([replica, primary])).port));
    const port = await freePort();
    const keysOf = (name: string): string[] =>
      ['rule', 'service'].map((field) => `traefik/http/routers/${name}/${field}`);
    const add = (name: string): Promise<string> =>
      wire.call('mset', keysOf(name)[0]!, `Path(\`/${name}\`)`, keysOf(name)[1]!, 'ping@internal');
    const statusOf = async (name: string): Promise<number> =>
      (await fetch(`http://127.0.0.1:${port}/${name}`, { method: 'HEAD' })).status;
    const untilSubscribed = (gatewayPort: number): Promise<void> => {
      const control = stack.use(new Wire(gatewayPort));
      return eventually(async () => (await control.call('info')).includes('pubsub_patterns:1'));
    };
    const changeRoute = async (name: string): Promise<void> => {
      expect(await statusOf(name)).to.equal(404);
      for (const status of [200, 404]) {
        await (status === 200 ? add(name) : wire.call('del', ...keysOf(name)));
        const startMs = performance.now();
        await eventually(async () => (await statusOf(name)) === status);
        console.log(`      ${name}: ${status} after ${Math.round(performance.now() - startMs)} ms`);
      }
    };

    await add('first');
    const traefik = await ServerProcess.start({
      command: [
        'traefik',
        '--global.checkNewVersion=false',
        '--global.sendAnonymousUsage=false',
        `--entryPoints.web.address=127.0.0.1:${port}`,
        '--ping.manualRouting=true',
        '--ping.entryPoint=web',
        `--providers.redis.endpoints=127.0.0.1:${gateway.port}`,
        '--providers.providersThrottleDuration=100ms',
      ],
      isReady: async () => (await statusOf('first')) === 200,
    });
    stack.defer(() => traefik.kill());
    await untilSubscribed(gateway.port);
    await changeRoute('plain');

    await eventually(async () => (await replica.status()).failover!.isPossible);
    await primary.kill();
    await changeRoute('after-failover');

    await untilSubscribed(stack.use(await restartGateway(gateway)).port);
    await changeRoute('after-restart');
  });
});
