import { expect } from 'chai';
import { GIB, MIB } from '../../../lib/base/limits.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { checkOf, untilVerdict } from './verdicts.ts';

describe("the checks of an idle node's disk", () => {
  let cluster: MemoryCluster;
  let machine: Machine;
  let writeMs: number;
  let code: 'EIO' | 'ENOSPC' | undefined;

  beforeEach(async () => {
    cluster = new MemoryCluster();
    writeMs = 0;
    code = undefined;
    machine = cluster.machine(
      'a',
      { triesDisk: true },
      {
        delay: async ({ name }) => {
          if (name === 'writeAt' && writeMs > 0) await sleep(cluster.clock, writeMs);
        },
        intercept: ({ name }) =>
          name === 'writeAt' && code !== undefined ? { kind: 'error', code } : undefined,
      },
    );
    await machine.start();
    await cluster.clock.advance(5_000);
  });

  it('notice that room runs out, and that it is back', async () => {
    machine.disk.setCapacity(100 * MIB);
    expect(await untilVerdict(cluster, machine, 'disk-space', 'failed')).to.include('less than 128');
    machine.disk.setCapacity(GIB);
    await untilVerdict(cluster, machine, 'disk-space', 'ok');
  });

  it('notice that a quota has refused a write', async () => {
    code = 'ENOSPC';
    await cluster.clock.until(machine.put('key', 'value').catch(() => {}));
    expect(await untilVerdict(cluster, machine, 'disk-space', 'failed')).to.include('refused writes');
    code = undefined;
    await untilVerdict(cluster, machine, 'disk-space', 'ok');
  });

  it('bear a few slow writes, but not a disk that stays slow', async () => {
    writeMs = 700;
    await cluster.clock.advance(10_000);
    expect(checkOf(machine, 'disk-speed')).to.include({ verdict: 'ok' });
    expect(await untilVerdict(cluster, machine, 'disk-speed', 'failed')).to.include('half a second');
    writeMs = 0;
    await untilVerdict(cluster, machine, 'disk-speed', 'ok');
  });

  it('notice a disk that hangs', async () => {
    writeMs = 30_000;
    expect(await untilVerdict(cluster, machine, 'disk-speed', 'failed')).to.equal('its disk hangs');
    writeMs = 0;
    await untilVerdict(cluster, machine, 'disk-speed', 'ok');
  });

  it('notice a disk that answers with errors', async () => {
    code = 'EIO';
    expect(await untilVerdict(cluster, machine, 'disk-speed', 'failed')).to.include("can't be tested");
    code = undefined;
    await untilVerdict(cluster, machine, 'disk-speed', 'ok');
  });
});
