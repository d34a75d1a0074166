/** Cuts a gateway's request to the primary at each step of its way. */
import { expect } from 'chai';
import { TestCluster, eventually } from '../support/cluster.ts';
import { FaultyLink } from './faulty-link.ts';
import { startLocalGateway } from './local-gateway.ts';
import { Wire } from './wire.ts';

const STEPS = ['never arrives', 'arrives after its retry', 'loses its answer'] as const;
type Step = (typeof STEPS)[number];

interface Site extends AsyncDisposable {
  readonly connect: () => Wire;
  /** Makes the link hold the request, or its answer, as the step demands. */
  readonly arm: (request: RegExp, answer: RegExp) => void;
  /** Cuts the held request. Kills the primary first if the test has a failover. */
  readonly cut: () => Promise<void>;
  /** Delivers a late request to whichever node is still there. */
  readonly finish: () => Promise<void>;
}

for (const hasFailover of [false, true]) {
  describe(`a gateway's request, ${hasFailover ? 'with' : 'without'} a failover`, () => {
    for (const step of STEPS) {
      it(`runs a call once, and before later ones, if it ${step}`, async () => {
        await using site = await startSite(step, hasFailover);
        site.arm(/"rpush"/i, /"results"/);
        const pushes = ['a', 'b'].map((job) => ['rpush', 'jobs', job]);
        const first = site.connect().pipeline(pushes);
        await site.cut();
        const second = site.connect().call('rpush', 'jobs', 'c');
        expect([...(await first), await second]).to.deep.equal([':1\r\n', ':2\r\n', ':3']);
        await site.finish();
        expect(await site.connect().call('lrange', 'jobs', '0', '-1')).to.equal('*3 $1 a $1 b $1 c');
      });

      it(`pops once for a blocked command, if its poll ${step}`, async () => {
        await using site = await startSite(step, hasFailover);
        const wire = site.connect();
        await wire.call('rpush', 'jobs', 'a', 'b', 'c');
        site.arm(/"places":\[\{/, /"outcomes":\[\[/);
        const first = wire.call('blpop', 'jobs', '0');
        await site.cut();
        const replies = [await first, await wire.call('blpop', 'jobs', '0')];
        expect(replies).to.deep.equal(['*2 $4 jobs $1 a', '*2 $4 jobs $1 b']);
        await site.finish();
        expect(await wire.call('lrange', 'jobs', '0', '-1')).to.equal('*1 $1 c');
      });
    }
  });
}

async function startSite(step: Step, hasFailover: boolean): Promise<Site> {
  await using resources = new AsyncDisposableStack();
  const cluster = resources.adopt(await TestCluster.create(), (each) => each.dispose());
  const [primary, replica] = await cluster.startPair({ arbiter: `file://${cluster.directory}/arbiter` });
  await eventually(async () => (await replica.status()).failover!.isPossible);
  // One link stands for a load balancer, so that a late request can reach the new primary.
  const link = resources.use(await FaultyLink.to(primary));
  const gateway = resources.use(await startLocalGateway([link]));
  const owned = resources.move();
  return {
    connect: () => owned.use(new Wire(gateway.port)),
    arm(request, answer) {
      if (step === 'loses its answer') link.holdsAnswers = answer;
      else link.holds = request;
    },
    async cut() {
      await link.untilHolding();
      if (hasFailover) {
        await primary.kill();
        link.nodeUrl = replica.url;
      }
      link.holdsAnswers = undefined;
      link.cut();
    },
    finish: async () => (step === 'arrives after its retry' ? link.deliver() : undefined),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}
