import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { chmodSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MIB } from '../../../lib/base/limits.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { requires, skipNaming } from '../../support/requires.ts';
import { generateLoad } from '../generated-load.ts';
import { pageWith } from '../pages.ts';
import { PEER } from '../peer.ts';
import { cpuSeconds, memoryOf } from '../process-figures.ts';
import { missingForDistantMachine } from '../web-pages/distant-machine.ts';
import { measureRestore, renderRestore } from './restore.ts';
import { Rig } from './rig.ts';
import type { RowReport, RowsOptions } from './row.ts';
import { ROWS, rowsNamed, runRow } from './rows.ts';
import { sessionKey } from './session-keys.ts';
import { writeSessions } from './sustained-load.ts';
import { measureAcrossNetwork } from './web-pages.ts';

/** The lines that each row's report must have, with single spaces. */
const EXPECTED: Readonly<Record<string, readonly RegExp[]>> = {
  pair: [
    ...['Shiplog', 'Webdis', PEER.name, 'PostgreSQL'].map(
      (store) =>
        new RegExp(`64 writers: ${store}.*On a slower disk.*64 writers: ${store}.*sync delayed`, 's'),
    ),
    ...['Shiplog', 'etcd', PEER.name].map(
      (store) => new RegExp(`64 readers: ${store}.*With TLS.*64 readers: ${store}`, 's'),
    ),
    /1 reader: gateway \| [1-9]/,
    /1 writer: PostgreSQL/,
    /1 writer: Kvrocks [\d.]+ \| [1-9]/,
    /64 writers, JavaScript client: Shiplog \| [1-9]/,
  ],
  'large-store': ['Shiplog', 'etcd', 'Webdis', PEER.name, 'Kvrocks', 'PostgreSQL'].map(
    (store) =>
      new RegExp(
        `500 values.*64 readers: ${store}.*64 writers: ${store}.*per write.*${store}.*listing took \\d`,
        's',
      ),
  ),
  'read-replicas': [/\| 8 \| \d[\d,]* µs \| \d/, /takes a read replica \d/],
  failover: [/stopped cleanly \| \d/, /killed \| \d/, /frozen \| [1-9]/],
  'redis-gateway': [/\d calls\/s/],
  'shared-key': [/HINCRBY \| 12 \| [1-9]/, /`update` \| 3 \| [1-9]/],
  collections: [/HGETALL \| [1-9][\d,]* \| \d/, /HSET \| [1-9][\d,]* \| \d/, /members makes [1-9]/],
  'large-collections': [/250 \| \d.* ms \| \d.* [1-9][\d.]* kB/, /had [1-9]\d* MiB/],
  'large-work': [/MSET of 50 [^|]*(\| \d[^|]* ms ){3}/, /MULTI of 50 /],
  jobs: [
    /BullMQ \| 30 \| [1-9][^|]*(\| [^| ][^|]*){4}\| \d.* ms/,
    /Sidekiq \| 3 \| [1-9]/,
    /Laravel \| 3/,
    /Celery \| 3/,
    /Jobs on a slower disk.*BullMQ \| 30 \| [1-9]/s,
  ],
  'long-queues': [/2,500 \| \d.* ms .* [1-9][\d,]* B \| [1-9][\d,]* B/],
  messages: [/Shiplog \| \d.* ms \| \d.* ms \| \d.* \| [1-9]/, /to 50 subscribers/],
  'single-node': [/GET: Shiplog \| [1-9]/, new RegExp(`SET: ${PEER.name}`)],
  sessions: [/Shiplog \| [1-9].* ms \| 0 \| [1-9].* MiB/, /\.\d+ \| [1-9].* ms \| 0 \| [1-9].* MiB/],
  'large-table': [/imports 1,500/, / ms \| 0 \|/],
  undo: [/50 deleted keys among 500/, /during the undo \| [1-9]/],
};

describe('npm run bench', () => {
  let options: RowsOptions;
  before(() => {
    const directory = mkdtempSync(join(tmpdir(), 'shiplog-rows-'));
    // PostgreSQL may run as another user.
    chmodSync(directory, 0o711);
    options = {
      runs: 1,
      warmUp: false,
      seconds: 0.1,
      durationS: 0.5,
      connections: 8,
      keys: 50,
      valueBytes: 32,
      archiveIntervalMs: 100,
      directory,
      onStep: () => {},
    };
  });
  after(() => {
    expect(readdirSync(options.directory)).to.deep.equal([]);
    rmSync(options.directory, { recursive: true, force: true });
  });

  async function withRig<Result>(measure: (rig: Rig) => Promise<Result>): Promise<Result> {
    const rig = new Rig(options);
    try {
      return await measure(rig);
    } finally {
      await rig.close();
    }
  }

  for (const [name, patterns] of Object.entries(EXPECTED)) {
    it(`measures the row ${name}`, async function () {
      requires(this, 'redis-server', 'postgres', 'openssl', 'gcc', 'sidekiq', 'php', 'celery');
      requires(this, 'etcd', 'webdis', 'kvrocks', 'wrk', 'curl');
      expectReport(await runRow(rowsNamed(name)[0]!, options), patterns);
    });
  }

  // The row's other table comes from the same code, and would double the time.
  it('measures the row pages across a network', async function () {
    requires(this, 'redis-server', 'openssl', 'gcc', 'ip', 'root');
    const missing = missingForDistantMachine();
    if (missing.length > 0) skipNaming(this, `needs ${missing.join(', ')}`);
    const lines = await withRig(measureAcrossNetwork);
    expectReport({ lines }, [
      /50 hits \| [1-9]\d/,
      /warm WordPress \| [1-9].* % \| [1-9]/,
      /warm Moodle \| [1-9]/,
    ]);
  });

  it('measures the row restore', async () => {
    const run = await withRig(measureRestore);
    // The values hold 250,000 random bytes, which no compression can shrink.
    expect(run['the log'].logBytes).to.be.above(250_000);
    expect(run['a snapshot'].snapshotBytes).to.be.above(250_000);
    expectReport(renderRestore(run, options), [/500 keys/]);
  });

  it('has one section for each row', () => {
    for (const { heading } of ROWS) expect(() => pageWith(heading)).not.to.throw();
  });

  it('sustained loads: create one key for each write, or overwrite only the given keys', async () => {
    await withRig(async (rig) => {
      const { url } = await rig.serve({ dataDirectory: rig.newPath('node') });
      const keyCount = async (): Promise<number> =>
        Number(await (await fetch(`${url}/keys?prefix=session/&count=true`)).text());
      const load = { url, store: 'shiplog', durationS: 30, ttlS: 600, writesMax: 40 } as const;
      expect(await writeSessions(rig, load)).to.include({ written: 40, refused: 0 });
      expect(await keyCount()).to.equal(40);
      expect(await (await fetch(`${url}/get/${sessionKey(39)}`)).text()).to.have.length(300);
      const overwrites = { ...load, writesMax: 80, overwriteKeys: 40 };
      expect(await writeSessions(rig, overwrites)).to.include({ written: 80, refused: 0 });
      expect(await keyCount()).to.equal(40);
    });
  });

  it('refuses the figures of wrk if reads find no key', async function () {
    requires(this, 'wrk');
    await withRig(async (rig) => {
      const { url } = await rig.serveStore('shiplog');
      const plan = { connections: 1, pipeline: 1, durationMs: 1_000 };
      const reading = generateLoad({ url, protocol: 'http', what: 'get', keys: 1, valueBytes: 1, plan });
      expect((await rejectionOf(reading)).message).to.match(/ (\d+) answered, \1 failed/);
    });
  });

  it('ends what a failed row has started', async () => {
    let pid = 0;
    const run = async (rig: Rig): Promise<never> => {
      pid = (await rig.serveStore('shiplog')).process.pid;
      throw new Error('a request failed');
    };
    const error = await rejectionOf(runRow({ name: 'bad', heading: 'Bad', run }, options));
    expect(error.message).to.equal('a request failed');
    expect(() => process.kill(pid, 0)).to.throw('ESRCH');
  });

  it('refuses a file system in memory', async () => {
    const error = await rejectionOf(runRow(ROWS[0]!, { ...options, directory: '/dev/shm' }));
    expect(error.message).to.include('is on tmpfs');
  });

  it('reads processor time and memory of a process', () => {
    const before = cpuSeconds(process.pid);
    const usageBefore = process.cpuUsage();
    while (process.cpuUsage(usageBefore).user < 50_000);
    expect(cpuSeconds(process.pid) - before).to.be.within(0.01, 1);
    const { rss } = process.memoryUsage();
    expect(memoryOf(process.pid).residentBytes).to.be.closeTo(rss, 50 * MIB);
    expect(() => cpuSeconds(-1)).to.throw('ENOENT');
  });

  it('refuses wrong options and a missing peer with exit code 2', () => {
    const refusals = {
      '--rows undo,disk': "there is no row 'disk'",
      '--rows undo --headline': '--rows excludes --headline',
      '--runs 0': 'expected a whole number',
      '--headline': 'needs valkey-server or redis-server',
    };
    for (const [line, message] of Object.entries(refusals)) {
      const args = [join(import.meta.dirname, '../main.ts'), ...line.split(' ')];
      const { status, stderr } = spawnSync(process.execPath, args, {
        env: { PATH: '/nowhere' },
        encoding: 'utf8',
      });
      expect(stderr).to.include(message);
      expect(status).to.equal(2);
    }
  });
});

function expectReport({ lines, plots = {} }: RowReport, patterns: readonly RegExp[]): void {
  const text = [...lines, ...Object.values(plots)].join('\n').replaceAll(/ +/g, ' ');
  for (const pattern of patterns) expect(text).to.match(pattern);
  expect(text).not.to.match(/NaN|Infinity|undefined/);
}
