import { spawnSync } from 'node:child_process';
import { readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { CONFIG } from './prometheus.ts';

describe('monitoring', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  before(async () => {
    cluster = await TestCluster.create();
    [primary] = await cluster.startPair({ 'cache-bytes': 65_536 });
  });
  after(() => cluster.dispose());

  const metrics = async (): Promise<string> => (await primary.request('GET', '/metrics')).body;
  const valueOf = async (name: string): Promise<number> =>
    Number((await metrics()).split(`\nshiplog_${name} `)[1]?.split('\n')[0]);

  it('counts calls by kind, keys, expired keys and evictions', async () => {
    await primary.fill(100, { value: () => 'v'.repeat(1_000) });
    // A full cache admits a row at its second miss.
    for (let index = 0; index < 200; index += 1) await primary.get(`key${index >> 1}`);
    await primary.request('POST', '/touch/key0?ttl=1ms', {
      headers: { 'idempotency-key': 'once' },
      body: '',
    });
    await eventually(async () => (await primary.status()).counts.writes > 101);
    expect((await primary.status()).counts).to.include({ writes: 102 });
    await primary.request('GET', '/keys');
    await eventually(async () => (await valueOf('table_keys')) === 99);
    const counted = JSON.parse((await primary.request('GET', '/status?count=true')).body) as object;
    expect(counted).to.include({ keyCount: 99 }).and.have.property('keyCountAgeMs').that.is.a('number');
    expect(await primary.status()).not.to.have.property('keyCount');
    expect((await primary.request('GET', '/status?t=1&t=2')).status).to.equal(200);
    expect(await valueOf('keys_expired_total')).to.equal(1);
    expect(
      await Promise.all(
        ['get', 'set', 'touch', 'del'].map((call) =>
          valueOf(`request_duration_seconds_count{call="${call}"}`),
        ),
      ),
    ).to.deep.equal([200, 100, 1, 0]);
    expect(await valueOf('request_duration_seconds_sum{call="set"}')).to.be.above(
      (await valueOf('request_duration_seconds_sum{call="get"}')) / 2,
    );
    expect(await valueOf('cache_evictions_total')).to.be.within(30, 100);
    expect(await valueOf('table_bytes')).to.be.above(99_000);
  });

  it('counts each of many reads that come at once', async () => {
    const name = 'request_duration_seconds_count{call="get"}';
    const before = await valueOf(name);
    for (let round = 0; round < 5; round += 1) {
      await Promise.all(Array.from({ length: 40 }, (_, index) => primary.get(`key${index + 1}`)));
    }
    expect(await valueOf(name)).to.equal(before + 200);
  });

  it('has metrics in which promtool finds nothing (slow)', async function () {
    requires(this, 'promtool');
    expect(
      spawnSync('promtool', ['check', 'metrics'], { input: await metrics(), encoding: 'utf8' }),
    ).to.include({ stderr: '', stdout: '', status: 0 });
  });

  it('has alerts that pass their unit tests (slow)', function () {
    requires(this, 'promtool');
    const { status, stderr } = spawnSync('promtool', ['test', 'rules', 'alerts.test.yml'], {
      cwd: join(CONFIG, 'prometheus'),
      encoding: 'utf8',
    });
    expect(status, stderr).to.equal(0);
  });

  it("has a dashboard that fits Grafana's schema (slow)", async () => {
    const { directory } = cluster;
    const json = await readFile(join(CONFIG, 'grafana/shiplog.json'), 'utf8');
    await symlink(join(CONFIG, '../node_modules'), join(directory, 'node_modules'));
    const complaintsAbout = async (dashboard: string): Promise<string> => {
      // The schema comes as types. JSON has strings where those have enums.
      const asJson =
        'type AsJson<T> = T extends string ? `${T}` : T extends object ? { [K in keyof T]: ' +
        'AsJson<T[K]> } : T';
      await writeFile(
        join(directory, 'dashboard.ts'),
        `import type { Dashboard } from '@grafana/schema';\n${asJson};\nexport const dashboard: ` +
          `AsJson<Dashboard> = ${dashboard}`,
      );
      return spawnSync('node_modules/.bin/tsc', ['--strict', '--noEmit', '--skipLibCheck', 'dashboard.ts'], {
        cwd: directory,
        encoding: 'utf8',
      }).stdout;
    };
    expect(await complaintsAbout(json)).to.equal('');
    expect(await complaintsAbout(json.replace('"gridPos"', '"place"'))).to.contain('place');
  });
});
