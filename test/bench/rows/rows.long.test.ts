import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires } from '../../support/requires.ts';
import { chooseGenerator } from '../load.ts';
import { sectionOf, withSection } from '../markdown.ts';
import { PEER } from '../peer.ts';
import { cpuSeconds, memoryOf } from '../process-figures.ts';
import { measureArchiveCost, renderArchiveCost } from './archive-cost.ts';
import { measureBootstrap, renderBootstrap } from './bootstrap.ts';
import { CALLS, loadByWrk, measureCalls, renderCalls } from './calls.ts';
import { measureCatchUp, renderCatchUp } from './catch-up.ts';
import { measureClient, renderClient } from './client.ts';
import { consoles } from './consoles.ts';
import { assertRateKept, loadConstantly } from './constant-load.ts';
import { measureDeletedKeys, renderDeletedKeys } from './deleted-keys.ts';
import { measureEndurance, renderEndurance } from './endurance.ts';
import { expectReport } from './expect-report.ts';
import { renderFollowed } from './followed-load.ts';
import { measureFollowerCost, renderFollowerCost } from './follower-cost.ts';
import { endReaders, startReaders } from './followers.ts';
import { measureHugeTable, renderHugeTable } from './get-10m.ts';
import { UNCACHED_SERVERS, measureUncached, renderUncached } from './get-uncached.ts';
import { measureGuarded, renderGuarded } from './guarded.ts';
import { measureImport, renderImport } from './import.ts';
import { measureInStep, renderInStep } from './in-step.ts';
import { measureKeyRanges, renderKeyRanges } from './key-ranges.ts';
import { measureLargeTable, renderLargeTable } from './large-table.ts';
import { measureLimitedToken, renderLimitedToken } from './limited-token.ts';
import { measureManyReplicas } from './many-replicas.ts';
import { massExpiry } from './mass-expiry.ts';
import { measureMemory, renderMemory } from './memory.ts';
import { redisGateway } from './redis-gateway.ts';
import { assertKeptApplying, measureReplicaGet, renderReplicaGet } from './replica-get.ts';
import { measureRestore, renderRestore } from './restore.ts';
import { Rig } from './rig.ts';
import { type RowsOptions, atLeast, atMost } from './row.ts';
import { mergeRows, renderGoals } from './rows-section.ts';
import { type MeasuredRow, ROWS, rowsNamed, runRows } from './rows.ts';
import { sessionKey } from './session-keys.ts';
import { measureSessions, renderSessions } from './sessions.ts';
import { measureShortDeadlines, renderShortDeadlines } from './short-deadlines.ts';
import { measureSlowClients, renderSlowClients } from './slow-clients.ts';
import { measureStart, renderStart } from './start.ts';
import { writeSessions } from './sustained-load.ts';
import { measureUndo, renderUndo } from './undo.ts';
import { measureWatchedTable, renderWatchedTable } from './watched-table.ts';
import { measureWatchers, renderWatchers } from './watchers.ts';

const MIB = 1024 * 1024;

describe('npm run bench -- --rows', () => {
  let directory: string;
  let options: RowsOptions;
  before(() => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-rows-'));
    options = {
      runs: 1,
      warmUp: false,
      seconds: 0.1,
      connections: 8,
      keys: 50,
      valueBytes: 32,
      generator: chooseGenerator(),
      directory,
      writesPerS: 200,
      acceptsAnyRate: true,
      followers: 2,
      streams: 3,
      clients: 5,
      onStep: () => {},
    };
  });
  after(() => {
    expect(readdirSync(directory)).to.deep.equal([]);
    rmSync(directory, { recursive: true, force: true });
  });

  /** Measures with a rig of its own. */
  async function withRig<Result>(
    own: Partial<RowsOptions>,
    measure: (rig: Rig) => Promise<Result>,
  ): Promise<Result> {
    const rig = new Rig({ ...options, ...own });
    try {
      return await measure(rig);
    } finally {
      await rig.close();
    }
  }

  // headline.long.test.ts measures and checks the row value-sizes.
  describe('its rows', () => {
    it('get-10m: reads from a large and from a small table', async () => {
      const [round] = await withRig({}, measureHugeTable);
      for (const { load } of [round!.small, round!.huge]) {
        expect(load.reads.answered).to.be.above(0);
        expect(load.missing).to.equal(0);
      }
      expectReport(renderHugeTable([round!], options), '5,000 keys', '× 5 keys');
    });

    it('import: imports and upserts', async () => {
      const [round] = await withRig({}, measureImport);
      expect(round!.importedPerS).to.be.above(0);
      expect(round!.upsertedPerS).to.be.above(0);
      expectReport(renderImport([round!], options), '500 rows', 'rows/s');
    });

    it('catch-up: a replica comes back and shows all that was written meanwhile', async () => {
      const rounds = await withRig({}, measureCatchUp);
      expect(rounds).to.have.length(1);
      for (const { operations, livePerS, caughtUpPerS, fromSpawnMs } of rounds) {
        expect(operations).to.be.above(0);
        expect(livePerS).to.be.above(0);
        expect(fromSpawnMs).to.be.above(50);
        // No more than the whole time since the start of the process.
        expect(caughtUpPerS).to.be.at.least((operations * 1_000) / fromSpawnMs);
      }
      expectReport(renderCatchUp(rounds, options), 'live SETs', '10.0 × live SETs');
    });

    it('bootstrap: a new replica takes a snapshot, and the disk writes as much', async () => {
      const [round] = await withRig({}, measureBootstrap);
      // Five thousand keys with their values.
      expect(round!.snapshotBytes).to.be.within(50_000, 1_000_000);
      expect(round!.bootstrapMs).to.be.above(50);
      expect(round!.diskMs).to.be.above(0);
      expectReport(renderBootstrap([round!], options), 'MB/s', '5,000 keys');
      const slowDisk = renderBootstrap(
        [{ snapshotBytes: 100e6, bootstrapMs: 2_000, diskMs: 1_000 }],
        options,
      );
      expect(slowDisk.findings[0]).to.deep.include({
        measured: '50.00 MB/s',
        atLeast: { text: '50 MB/s', isReached: true },
      });
      const fastDisk = renderBootstrap([{ snapshotBytes: 100e6, bootstrapMs: 2_000, diskMs: 100 }], options);
      expect(fastDisk.findings[0]!.atLeast).to.deep.equal({ text: '100 MB/s', isReached: false });
    });

    it('follower-cost: compares the same load with followers and without', async () => {
      const [round] = await withRig({}, measureFollowerCost);
      for (const { cpuShare, writesPerS } of [round!.alone, round!.followed]) {
        expect(cpuShare).to.be.at.least(0);
        expect(writesPerS).to.be.above(0).and.at.most(250);
      }
      expect(round!.followed.framesPerS).to.be.above(0).and.at.most(250);
      expectReport(renderFollowerCost([round!], options), '2 followers', 'µs');
      const made = {
        alone: { cpuShare: 0.2, writesPerS: 1 },
        followed: { cpuShare: 0.4, writesPerS: 1, framesPerS: 1_000 },
        perFrameAndFollowerUs: 100,
      };
      expect(renderFollowerCost([made], options).findings[0]!.measured).to.equal(
        '100.00 µs; 20.0 % of the core for 2 followers',
      );
    });

    it('many-replicas: writes reach replicas and chained nodes, which are never in step', async () => {
      const figures = await withRig({ writesPerS: 2_000 }, (rig) =>
        measureManyReplicas(rig, { replicaCounts: [1], fanOut: 1 }),
      );
      for (const { rounds } of figures) {
        expect(rounds[0]!.writesPerS).to.be.above(0);
        expect(rounds[0]!.inStepCount).to.be.at.most(1);
      }
      expectReport(renderFollowed(figures, options), 'primary with 1 replicas, 1 chained');
    });

    it('memory: every stream and every client takes part', async () => {
      const result = await withRig({ seconds: 0.2 }, measureMemory);
      expect(result.streamedOperations).to.be.above(0);
      expect(result.clientReads).to.have.length(5);
      // One before the load, at least one while it lasts.
      for (const reads of result.clientReads) expect(reads).to.be.at.least(2);
      expect(result.atEnd.residentBytesPeak).to.be.at.least(result.atEnd.residentBytes);
      expect(result.anonymousBytesPeak).to.be.within(20 * MIB, result.atEnd.residentBytesPeak);
      expectReport(renderMemory(result, options), '5,000 keys', '3 streams', '≤ 512 MiB');
    });

    it('start: after a clean stop, and after a kill under load', async () => {
      const [round] = await withRig({}, measureStart);
      expect(round!.operations).to.be.above(0);
      expect(round!.afterStopMs).to.be.above(50);
      expect(round!.afterKillMs).to.be.above(50);
      expect(round!.commandMs).to.be.above(50);
      expectReport(renderStart([round!], options), '≤ 1 s', '≤ 0.3 s', '≤ 3 s', 'shiplog get');
    });

    it('slow-clients: reads alone, and beside heads and bodies that never end', async function () {
      requires(this, 'chrt', 'slowhttptest', 'wrk');
      // Each of them reads within two seconds.
      const [round] = await withRig({ clients: 40, seconds: 0.4 }, measureSlowClients);
      for (const { p99Ms, requestsPerS } of [round!.alone, round!.heads, round!.bodies]) {
        expect(p99Ms).to.be.above(0);
        expect(requestsPerS).to.be.above(0);
      }
      expectReport(renderSlowClients([round!], options), '5 slow heads', '5 slow bodies', '≤ 2 × alone');
    });

    it('deleted-keys: the disk gets its space back while others read', async () => {
      const result = await withRig({}, measureDeletedKeys);
      expect(result.fullBytes).to.be.above(result.emptyBytes);
      expect(result.endBytes).to.be.below(1.1 * result.emptyBytes);
      expectReport(renderDeletedKeys(result, options), '500 keys', '× idle');
    });

    it('key-ranges: pages of both tables, and keys that are deleted while others are read', async () => {
      const result = await withRig({}, measureKeyRanges);
      for (const times of [result.smallMs, result.hugeMs]) expect(times).to.have.length(50);
      expect(result.deletions[0]!.deletingS).to.be.above(0);
      expectReport(renderKeyRanges(result, options), '5,000 keys', '≤ 15 s', '≤ 2 ×');
    });

    it('watched-table: writes to a node that watches nothing, to one with a digest, and to one that also reads all the time', async () => {
      const [round] = await withRig({ seconds: 0.3 }, measureWatchedTable);
      for (const { requestsPerS, cpuUsPerWrite } of Object.values(round!)) {
        expect(requestsPerS).to.be.above(0);
        expect(cpuUsPerWrite).to.be.above(0);
      }
      expectReport(renderWatchedTable([round!], options), '500 keys', 'digest and passes', '× without any');
    });

    it('calls: every call beside the plain ones', async () => {
      const rounds = await withRig({}, measureCalls);
      expect([...rounds[0]!.keys()]).to.deep.equal(CALLS.map(({ name }) => name));
      expectReport(renderCalls(rounds, options), 'GET as JSON', '0.8 × GET', '3.0 × GET', '6.0 × SET');
    });

    it('in-step: reads and writes, and the pauses of writes while a replica is disturbed', async function () {
      requires(this, 'wrk');
      const result = await withRig({}, measureInStep);
      expect(result.pauses[0]!['a replica freezes']).to.be.above(0);
      expectReport(renderInStep(result, options), '× `ack=local`', 'a replica is killed', 'a switchover');
    });

    it('watchers: writes beside watchers, which get all that is theirs', async function () {
      requires(this, 'wrk');
      const result = await withRig({}, measureWatchers);
      expect(result.eventCount).to.be.above(0);
      expectReport(renderWatchers(result, options), '50 watchers', '0.7 × without');
    });

    it('mass-expiry: writes on both nodes until all keys are deleted', async () => {
      expectReport(
        await withRig({ seconds: 0.05, keys: 100 }, (rig) => massExpiry.run(rig)),
        'while 1,000 keys expire',
        '≤ 100 ms more',
      );
    });

    it('undo: brings a deleted prefix back while clients write', async () => {
      const runs = await withRig({ archiveIntervalMs: 100 }, measureUndo);
      expect(runs[0]!.during.writesPerS).to.be.above(0);
      expectReport(renderUndo(runs, options), 'undo of 50 among 500 keys');
    });

    it('restore: restores the table of a node that is gone', async () => {
      const runs = await withRig({ archiveIntervalMs: 100 }, measureRestore);
      // The values hold 250,000 random bytes, which no compression can shrink.
      expect(runs[0]!['the log'].logBytes).to.be.above(250_000);
      expect(runs[0]!['a snapshot'].snapshotBytes).to.be.above(250_000);
      expectReport(renderRestore(runs, options), '500 keys');
    });

    it('archive-cost: writes with and without an archive', async () => {
      const own = { archiveIntervalMs: 100, sustained: { runs: 1, durationS: 0.3 } };
      const rounds = await withRig(own, measureArchiveCost);
      expect(rounds[0]!.with.requestsPerS).to.be.above(0);
      expectReport(renderArchiveCost(rounds, options), '× without', 'with an archive');
    });

    it('consoles: an idle node with open pages', async function () {
      requires(this, 'chromium');
      expectReport(
        await withRig({ seconds: 0.05, clients: 20 }, (rig) => consoles.run(rig)),
        'open consoles: 2',
        '≤ 10 % of a core',
      );
    });

    it('client: beside fetch and ioredis', async function () {
      requires(this, 'redis-server');
      const rounds = await withRig({}, measureClient);
      for (const speed of Object.values(rounds[0]!.set)) expect(speed).to.be.above(0);
      expectReport(renderClient(rounds, options), '0.9 × plain `fetch`', '3.0 × ioredis');
    });

    it('sessions: writes new keys to both stores, then with a replica at half the rate', async function () {
      requires(this, 'redis-server');
      const runs = await withRig(
        { sustained: { runs: 1, durationS: 0.5, hasReplica: true } },
        measureSessions,
      );
      const { shiplog, peer, replicated } = runs[0]!;
      expect(peer.written).to.be.within(1, shiplog.written);
      for (const { refused, samples, diskBytesPerWrite } of [shiplog, peer]) {
        expect(refused).to.equal(0);
        expect(diskBytesPerWrite).to.be.above(300);
        expect(samples.at(-1)!.memoryBytes).to.be.above(MIB);
        expect(samples.at(-1)!.diskBytes).to.be.above(0);
      }
      expect(replicated!.written).to.be.within(1, Math.ceil(shiplog.writesPerS / 2));
      expect(replicated!.polls).to.be.above(0);
      const report = renderSessions(runs, options);
      expectReport(report, `× ${PEER.name}`, 'the longest wait', 'a replica at half that rate');
      expect(report.summary).to.contain(PEER.name).and.not.to.contain('NaN');

      const behind = { ...replicated!, polls: 9, pollsOutOfStep: 2 };
      const finding = renderSessions([{ shiplog, peer, replicated: behind }], options).findings.at(-1)!;
      expect(finding.measured).to.contain('out of step at 2 of 9 polls');
      expect(finding.atLeast!.isReached).to.equal(false);
    });

    it('endurance: reports and plots a load over time', async () => {
      const sustained = { runs: 1, durationS: 1, hasReplica: false };
      const report = renderEndurance(await withRig({ sustained }, measureEndurance), options);
      expectReport(report, '0 refused', 'the longest wait', '(endurance.svg)');
      expect(report.plots!['endurance.svg']).to.contain('Resident memory').and.not.to.contain('NaN');
    });

    it('sustained loads: create one key for each write, or overwrite only the given keys', async () => {
      await withRig({}, async (rig) => {
        const { url } = await rig.serve({ dataDirectory: rig.newPath('node') });
        const keyCount = async (): Promise<number> =>
          Number(await (await fetch(`${url}/keys?prefix=session/&count=true`)).text());
        const load = { url, store: 'shiplog', durationS: 30, ttlS: 600, writesMax: 40 } as const;
        expect(await writeSessions(rig, load, () => ({}))).to.include({ written: 40, refused: 0 });
        expect(await keyCount()).to.equal(40);
        expect(await (await fetch(`${url}/get/${sessionKey(39)}`)).text()).to.have.length(300);
        const overwrites = { ...load, writesMax: 80, overwriteKeys: 40 };
        expect(await writeSessions(rig, overwrites, () => ({}))).to.include({ written: 80, refused: 0 });
        expect(await keyCount()).to.equal(40);
      });
    });

    it('large-table: imports two tables and overwrites their keys', async () => {
      const runs = await withRig({ sustained: { runs: 1, durationS: 0.6 } }, measureLargeTable);
      for (const { importS, refused } of [runs[0]!.large, runs[0]!.small]) {
        expect(importS).to.be.above(0);
        expect(refused).to.equal(0);
      }
      expectReport(renderLargeTable(runs, options), 'import of 1,500 keys', '× 50 keys', '≤ 0.25 s');
    });

    it('short-deadlines: counts the rows in the table in seconds of writes', async () => {
      const [run] = await withRig({ sustained: { runs: 1, durationS: 0.5 } }, measureShortDeadlines);
      expect(run!.samples[0]!.expired).to.be.at.least(0);
      expectReport(renderShortDeadlines([run!], options), '`ttl=2s`', 'seconds of writes');
      const samples = [{ atS: 10, written: 1_000, expired: 300, writesPerS: 100, longestMs: 1 }];
      expect(
        renderShortDeadlines([{ ...run!, writesPerS: 100, samples }], options).findings[0],
      ).to.deep.include({
        measured: '7.00 s of writes',
        atLeast: { text: '≤ 5 s of writes', isReached: false },
      });
    });

    it('loads for longer where a short load was over before its first answer', async function () {
      requires(this, 'wrk');
      const server = createServer(
        (_request, response) => void setTimeout(() => response.end('late'), 300),
      ).listen(0, '127.0.0.1');
      await once(server, 'listening');
      const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
      const { requests } = await loadByWrk(
        url,
        { name: 'late', method: 'GET', path: '/' },
        { ...options, seconds: 0.1 },
      );
      expect(requests).to.be.above(0);
      server.closeAllConnections();
      server.close();
    });

    it('guarded: with tokens and over TLS', async function () {
      requires(this, 'openssl', 'wrk');
      const [round] = await withRig({}, measureGuarded);
      for (const requests of [...Object.values(round!.GET), ...Object.values(round!.SET)]) {
        expect(requests).to.be.above(0);
      }
      expectReport(renderGuarded([round!], options), 'GET with a token', 'SET over TLS', '× bare node:tls');
    });

    it('limited-token: beside a plain token', async function () {
      requires(this, 'wrk');
      const [round] = await withRig({}, measureLimitedToken);
      for (const requests of [...Object.values(round!.GET), ...Object.values(round!.SET)]) {
        expect(requests).to.be.above(0);
      }
      expectReport(renderLimitedToken([round!], options), 'GET with a limited token', '× a plain token');
    });

    it('redis-gateway: beside direct HTTP and the peer', async function () {
      requires(this, 'redis-server', 'openssl');
      expectReport(
        await withRig({}, (rig) => redisGateway.run(rig)),
        'a lone GET: gateway',
        '× HTTP',
        'calls/s',
      );
    });

    it('get-uncached: reads from both nodes and both bare servers', async () => {
      const rounds = await withRig({}, measureUncached);
      expect(rounds).to.have.length(1);
      for (const name of UNCACHED_SERVERS) expect(rounds[0]![name].requestsPerS, name).to.be.above(0);
      expectReport(
        renderUncached(rounds, options),
        '50 keys',
        '1,000 keys',
        '1.0 × bare node:http',
        '0.6 × bare socket',
      );
    });

    it('replica-get: reads from a replica at rest, and while it applies what is written', async () => {
      const [round] = await withRig({ seconds: 1 }, measureReplicaGet);
      expect(round!.idle.load.requestsPerS).to.be.above(0);
      expect(round!.idle.appliedPerS).to.equal(0);
      expect(round!.idle.cpuShare).to.be.above(0);
      expect(round!.applying.load.requestsPerS).to.be.above(0);
      expect(round!.applying.appliedPerS).to.be.above(0).and.at.most(400);
      expectReport(renderReplicaGet([round!], options), '200 writes/s', 'at rest');
    });
  });

  it('ends a run whose rate was not kept, or whose followers did not read all', async () => {
    expect(() =>
      assertRateKept({ unsent: 0, elapsedMs: 3_900, requestsPerS: 90 }, 3_000, '100/s'),
    ).not.to.throw();
    expect(() =>
      assertRateKept({ unsent: 1, elapsedMs: 3_000, requestsPerS: 99.9 }, 3_000, '100/s'),
    ).to.throw('100/s were not kept: 100/s, and 1 never sent');
    expect(() => assertRateKept({ unsent: 0, elapsedMs: 4_100, requestsPerS: 73 }, 3_000, '100/s')).to.throw(
      '100/s were not kept: 73/s',
    );
    expect(() => assertKeptApplying(90, 100, true)).not.to.throw();
    expect(() => assertKeptApplying(89, 100, true)).to.throw('the replica applied 89 writes/s, not 100');
    expect(() => assertKeptApplying(100, 100, false)).to.throw('had applied all before the last read');
    await withRig({}, async (rig) => {
      const node = await rig.serve({ dataDirectory: rig.newPath('node') });
      const readers = await startReaders(rig, node.url, 1);
      const written = await loadConstantly(
        { url: node.url, what: 'set', keys: 5, durationMs: 40 },
        rig.options,
      );
      const error: unknown = await endReaders(rig, readers, written.answered + 1).catch(
        (reason: unknown) => reason,
      );
      expect(String(error)).to.contain(
        `a stream brought ${written.answered} operations, ${written.answered + 1} were answered`,
      );
    });
  });

  it('ends what it started, also where a row fails, and keeps the rows before it', async () => {
    const report = { findings: [], text: '' };
    const measured: string[] = [];
    let pid = 0;
    const rows = [
      { name: 'good', run: async () => report },
      {
        name: 'bad',
        run: async (rig: Rig) => {
          pid = (await rig.serve({ dataDirectory: rig.newPath('node') })).process.pid;
          throw new Error('a request failed');
        },
      },
      { name: 'never', run: async () => report },
    ];
    const error: unknown = await runRows(rows, options, ({ name }) => measured.push(name)).catch(
      (reason: unknown) => reason,
    );
    expect(String(error)).to.contain('a request failed');
    expect(measured).to.deep.equal(['good']);
    expect(() => process.kill(pid, 0)).to.throw('ESRCH');
    expect(readdirSync(directory)).to.deep.equal([]);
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

  describe('its section', () => {
    const order = ['a', 'b', 'c'];
    const measuredRow = (name: string, figure: string, own: Partial<RowsOptions> = {}): MeasuredRow => ({
      name,
      report: {
        findings: [
          {
            what: `what ${name} is`,
            measured: figure,
            atLeast: atLeast([0.9], 0.8, '× x'),
            aim: atMost([2], 1, 's'),
          },
        ],
        text: ['a method', '', '| of | its own |', '| -- | ------: |', `| ${name} | ${figure} |`].join('\n'),
      },
      options: { ...options, runs: 5, seconds: 3, keys: 100_000, ...own },
      machine: { description: `machine of ${name}`, commit: 'c0ffee' },
      loadAverageAtEnd: 0.5,
    });

    it('replaces the rows that were measured and keeps the others, each with its machine and commit', () => {
      const first = mergeRows('', [measuredRow('c', 'three'), measuredRow('a', 'one')], order);
      expect(first.split('\n').slice(2, 4).join('')).to.match(
        /^\| a +\| +what a is +\| +one +\|\| c .* three /,
      );
      expect(first).not.to.match(/at least|aim/);
      const second = mergeRows(first, [measuredRow('b', 'two'), measuredRow('a', 'once more')], order);
      expect([...second.matchAll(/^### (.*)$/gm)].map(([, name]) => name)).to.deep.equal(order);
      expect(second.slice(second.indexOf('### c'))).to.equal(first.slice(first.indexOf('### c')));
      expect(second).to.contain('once more').and.to.contain('machine of c').and.not.to.contain('one |');
      expect(second.slice(0, second.indexOf('###')).trim().split('\n')).to.have.length(5);
    });

    it('is what it was after a way through the document, with what stands around it', () => {
      const section = mergeRows('', [measuredRow('a', 'one')], order);
      const document = withSection(
        withSection(
          '# Title\n\n## Before\n\nx\n\n## The other rows\n\nold\n\n## After\n\ny\n',
          'The other rows',
          section,
        ),
        'The other rows',
        section,
      );
      expect(sectionOf(document, 'The other rows')).to.equal(section);
      expect(document)
        .to.contain('## Before\n\nx\n')
        .and.to.contain('## After\n\ny\n')
        .and.not.to.contain('old');
      expect(mergeRows(section, [], order)).to.equal(section);
      expect(sectionOf(document, 'Nothing')).to.equal(undefined);
    });

    it('says which bound is reached, and that a short run says little', () => {
      const cells = (atLeastReached: boolean, aimReached: boolean): string => {
        const row = measuredRow('a', 'x');
        const finding = {
          what: 'w',
          measured: 'm',
          atLeast: { text: 'l', isReached: atLeastReached },
          aim: { text: 'i', isReached: aimReached },
        };
        return renderGoals([{ ...row, report: { ...row.report, findings: [finding] } }]).split('\n')[2]!;
      };
      expect(renderGoals([measuredRow('a', 'one')])).to.match(
        /\| +one +\| +0\.8 × x +\| +≤ 1 s +\| +at least +\|$/,
      );
      expect(cells(true, true)).to.match(/ aim \|$/);
      expect(cells(true, false)).to.match(/ at least \|$/);
      expect(cells(false, true)).to.match(/ no \|$/);
      expect(mergeRows('', [measuredRow('a', 'x')], order)).not.to.contain('short run');
      for (const own of [{ runs: 4 }, { seconds: 2 }, { keys: 99_999 }]) {
        expect(mergeRows('', [measuredRow('a', 'x', own)], order)).to.contain('short run');
      }
    });
  });

  it('takes names with commas between them, and refuses others with exit code 2', () => {
    expect(rowsNamed(undefined)).to.equal(ROWS);
    expect(rowsNamed('memory,get-10m').map(({ name }) => name)).to.deep.equal(['get-10m', 'memory']);
    const run = (...args: readonly string[]): ReturnType<typeof spawnSync> =>
      spawnSync(process.execPath, [join(import.meta.dirname, '../main.ts'), ...args], { encoding: 'utf8' });
    const { status, stderr } = run('--rows', 'memory,disk');
    expect(stderr).to.equal(
      "npm run bench: there is no row 'disk', " +
        'expected some of ' +
        'calls,value-sizes,guarded,limited-token,get-uncached,replica-get,in-step,get-10m,import,catch-up,bootstrap,follower-cost,many-replicas,memory,start,slow-clients,watched-table,deleted-keys,key-ranges,mass-expiry,watchers,client,consoles,sessions,large-table,short-deadlines,endurance,undo,restore,archive-cost,redis-gateway\n',
    );
    expect(status).to.equal(2);
    expect(run('memory').status).to.equal(2);
    expect(run('--help').stdout).to.contain('--rows [A,B]');
  });
});
