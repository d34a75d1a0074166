import { readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import type { ProfileName, SimulationPlan } from './plan.ts';
import { SeedWorker } from './seed-worker.ts';
import { runSimulation } from './simulation.ts';

/** A seed that failed once, and what was behind it. */
interface Scenario {
  readonly seed: number;
  readonly profile: ProfileName;
  readonly steps: number;
  /**
   * In place of what the seed draws: those that are older than batches are what they were only without them.
   */
  readonly plan?: Partial<SimulationPlan>;
  readonly story: string;
}

const SCENARIOS = join(import.meta.dirname, 'scenarios');

describe('the simulation', () => {
  it('is the same run for the same seed, and another one for another', async () => {
    const first = await runSimulation({ seed: 7, steps: 150 });
    const again = await runSimulation({ seed: 7, steps: 150 });
    const other = await runSimulation({ seed: 8, steps: 150 });
    expect(again.traceHash).to.equal(first.traceHash);
    expect(again.counters).to.deep.equal(first.counters);
    expect(other.traceHash).not.to.equal(first.traceHash);
  });

  it('is the same run in another process, after other runs', async () => {
    const { traceHash } = await runSimulation({ seed: 11, steps: 100 });
    const worker = new SeedWorker();
    await worker.run({ seed: 10, steps: 100, profile: 'default' });
    const report = await worker.run({ seed: 11, steps: 100, profile: 'default' });
    await worker.close();
    expect(report.traceHash).to.equal(traceHash);
  });

  it('runs the class that serve starts, and replaces clock, disk, transport, random and store, nothing else', () => {
    const sources = readdirSync(import.meta.dirname)
      .filter((name) => name.endsWith('.ts') && !name.endsWith('.test.ts'))
      .map((name) => ({ name, text: readFileSync(join(import.meta.dirname, name), 'utf8') }));
    const startsNodes = sources.filter(({ text }) => text.includes('Node.start(')).map(({ name }) => name);
    expect(startsNodes).to.deep.equal(['simulated-machine.ts']);
    const served = readFileSync(
      join(import.meta.dirname, '../../../lib/daemon/start-served-node.ts'),
      'utf8',
    );
    expect(served).to.match(/import \{[^}]*\bNode\b[^}]*\} from '\.\.\/node\/node\.ts'/);
    for (const { name, text } of sources) {
      expect(text, name).not.to.match(/\.prototype\b|sinon|registerHooks|module\.register|extends Node\b/);
    }
    const { text } = sources.find(({ name }) => name === 'simulated-machine.ts')!;
    const environment = /environment: \{([^}]*)\}/.exec(text)![1]!;
    expect([...environment.matchAll(/^\s*(\w+):/gm)].map((match) => match[1])).to.deep.equal([
      'clock',
      'disk',
      'random',
      'transport',
    ]);
    expect(text).to.include('stores: this.stores');
  });

  it('counts each increment once, however often it was sent and whoever is the primary', async () => {
    const { violations, counters } = await runSimulation({ seed: 3, plan: { countingClients: 4 } });
    expect(violations).to.deep.equal([]);
    expect(counters.operations).to.be.above(400);
  });

  it('judges: a cluster whose disks report syncs that they did not make is caught', async () => {
    const verdicts: string[] = [];
    for (let seed = 1; seed <= 40 && !verdicts.includes('failed'); seed += 1) {
      const result = await runSimulation({
        seed,
        mutation: {
          name: 'syncs that lie',
          diskFault: (call) =>
            call.name === 'sync' && call.path.includes('/wal/') ? { kind: 'lie' } : undefined,
        },
      });
      verdicts.push(result.verdict);
    }
    expect(verdicts.at(-1)).to.equal('failed');
  });
});

describe('a seed that failed once', () => {
  for (const name of readdirSync(SCENARIOS).filter((file) => file.endsWith('.json'))) {
    const scenario = JSON.parse(readFileSync(join(SCENARIOS, name), 'utf8')) as Scenario;
    it(`passes: ${name.slice(0, -'.json'.length).replaceAll('-', ' ')}`, async () => {
      const { seed, profile, steps, plan = {} } = scenario;
      const { violations } = await runSimulation({ seed, profile, steps, plan });
      expect(violations, scenario.story).to.deep.equal([]);
    });
  }
});
