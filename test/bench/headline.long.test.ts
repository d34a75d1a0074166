import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { chmodSync, mkdtempSync, readFileSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires } from '../support/requires.ts';
import { deployedChart } from './deployed/render.ts';
import { type HeadlineResult, renderHeadline, renderSummary, runHeadline } from './headline.ts';
import { sectionOf } from './markdown.ts';
import { BENCHMARKS_PAGE, README_HEADING, README_PAGE } from './pages.ts';
import { PEER, storeLabel } from './peer.ts';
import { expectReport } from './rows/expect-report.ts';
import { COUNTS } from './rows/row.ts';
import { renderValueSizes } from './rows/value-sizes.ts';

describe('npm run bench -- --headline', () => {
  it('measures every figure, for sections that the pages have and for the rows that it includes', async function () {
    requires(this, 'redis-server', 'postgres', 'openssl');
    this.timeout(300_000);
    const directory = mkdtempSync(join(tmpdir(), 'shiplog-headline-'));
    // PostgreSQL may run as another user.
    chmodSync(directory, 0o711);
    try {
      const result = await runHeadline({
        ...COUNTS,
        runs: 1,
        warmUp: false,
        seconds: 0.1,
        connections: 4,
        keys: 50,
        valueBytes: 32,
        generator: 'autocannon',
        directory,
        onStep: () => {},
      });
      const sections = renderHeadline(result);
      const page = readFileSync(BENCHMARKS_PAGE, 'utf8');
      for (const heading of sections.keys()) expect(sectionOf(page, heading), heading).to.be.a('string');
      expect(sectionOf(readFileSync(README_PAGE, 'utf8'), README_HEADING)).to.be.a('string');

      expect(sections.get('Reads and writes')).to.contain(`SET, ${storeLabel('peer')}`);
      expect(storeLabel('peer')).to.match(/^(Valkey|Redis) \d+\.\d+/);
      expect(result.peers.rounds[0]!.get.shiplog.cpuUsPerCall).to.be.above(0);
      expect([...sections.values(), renderSummary(result)].join('\n')).not.to.match(/NaN|Infinity|undefined/);
      expect(readdirSync(directory)).to.deep.equal([]);
      expectValueSizesRow(result);
      for (const store of ['Shiplog with TLS', PEER.name, 'PostgreSQL']) {
        expect(sections.get('A pair as it is deployed')).to.contain(`64 writers: ${store}`);
        expect(deployedChart(result.deployed)).to.contain(store);
      }
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  });

  it('refuses two modes at once, and --save for a report that no page holds', () => {
    for (const args of [['--headline', '--plots'], ['--save']]) {
      const { status, stderr } = spawnSync(
        process.execPath,
        [join(import.meta.dirname, 'main.ts'), ...args],
        {
          encoding: 'utf8',
        },
      );
      expect(stderr).to.contain(args[0]);
      expect(status).to.equal(2);
    }
  });
});

function expectValueSizesRow({ sizes, shortOptions }: HeadlineResult): void {
  expect(sizes.map(({ bytes }) => bytes)).to.deep.equal([1_000, 10_000, 100_000]);
  expectReport(renderValueSizes(sizes, shortOptions), 'GET of 1 KB', 'SET of 100 KB', `× ${PEER.name}`);
}
