import { expect } from 'chai';
import { COMMAND_LIMITS } from '../../lib/redis/evaluator/limits.ts';
import { TestCluster } from '../support/cluster.ts';
import { spawnGateway } from './gateway-process.ts';
import { Wire } from './wire.ts';

const DELETE_ALL =
  "local count = 0 for i = 1, ARGV[1] do count = count + redis.call('del', i) end return count";

describe('the largest script that a gateway allows', () => {
  it('is atomic, and causes no failover', async function () {
    this.timeout(600_000);
    const count = COMMAND_LIMITS.keysMax;
    await using resources = new AsyncDisposableStack();
    const cluster = resources.adopt(await TestCluster.create(), (created) => created.dispose());
    const [primary, replica] = await cluster.startPair({ arbiter: `file://${cluster.directory}/arbiter` });
    // The manual advises a longer timeout for such scripts. This one and the DBSIZE after it each take
    // seconds of CPU time, so the default of 15 s would test the machine's speed.
    const gateway = resources.use(await spawnGateway([primary, replica], '--timeout', '180s'));
    const wire = resources.use(new Wire(gateway.port));
    const lines = Array.from({ length: count }, (_, index) => `{"key":"redis/0/${index + 1}","value":""}\n`);
    await (await fetch(`${primary.url}/import`, { method: 'POST', body: lines.join('') })).text();
    const { epoch, failover } = await primary.status();
    expect(failover).to.include({ isPossible: true });

    expect(await wire.call('eval', DELETE_ALL, '0', String(count))).to.equal(`:${count}`);

    expect(await wire.call('exists', '1', String(count / 2), String(count))).to.equal(':0');
    expect(await wire.call('dbsize')).to.equal(':0');
    expect(await replica.status()).to.deep.include({ role: 'replica', epoch });
    const metrics = await (await fetch(`${primary.url}/metrics`)).text();
    expect(metrics).to.match(/^shiplog_large_scripts_total\S* 1$/m);
  });
});
