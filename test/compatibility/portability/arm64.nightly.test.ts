/** Runs the arm64 bundle under QEMU's user-mode emulation, beside this checkout on x64. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { startGateway } from '../../redis/gateway-process.ts';
import { Wire } from '../../redis/wire.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { LAUNCHER } from '../../support/program.ts';
import { unpackBundle } from '../../support/release-bundle.ts';
import { requires, skipNaming } from '../../support/requires.ts';
import { platformOfExecutable } from './executable-kind.ts';

const README = join(import.meta.dirname, '../../../README.md');
/** An emulated node runs many times slower. */
const LIMIT_MS = 120_000;
const ROW_COUNT = 500;

const run = async (program: string, ...args: readonly string[]): Promise<string> =>
  (await promisify(execFile)(program, args)).stdout;

describe('the arm64 bundle', function () {
  this.timeout(900_000);
  const programs = { x64: LAUNCHER, arm64: '' };
  let directory: string;
  let cluster: TestCluster;

  before(async function () {
    requires(this, 'qemu-aarch64', 'curl');
    if (process.arch !== 'x64') skipNaming(this, 'needs an x64 machine');
    directory = fs.mkdtempSync(join(tmpdir(), 'shiplog-arm64-'));
    const bundle = await unpackBundle(directory, 'arm64');
    const [node, link] = [join(bundle, 'node_modules/node/bin/node'), join(bundle, 'node_modules/.bin/node')];
    expect(platformOfExecutable(node)).to.equal('linux-arm64');
    // The launcher would otherwise find that the binary does not run, and take the system's Node.js.
    fs.rmSync(link);
    // Emulating the default processor's pointer authentication would take most of the time.
    const emulator = 'qemu-aarch64 -cpu neoverse-n1 -L /usr/aarch64-linux-gnu';
    fs.writeFileSync(link, `#!/bin/sh\nexec ${emulator} '${node}' "$@"\n`, { mode: 0o755 });
    programs.arm64 = join(bundle, 'bin/shiplog');
  });
  after(() => directory && fs.rmSync(directory, { recursive: true }));

  beforeEach(async () => (cluster = await TestCluster.create()));
  afterEach(() => cluster.dispose());

  async function start(name: string, processor: keyof typeof programs, flags = {}): Promise<NodeProcess> {
    const node = await cluster.spawn(name, flags, programs[processor]);
    await eventually(() => node.isHealthy(), LIMIT_MS);
    expect(fs.readlinkSync(`/proc/${node.pid}/exe`).includes('qemu')).to.equal(processor === 'arm64');
    return node;
  }

  /** Writes text, bytes and expiry times, whose encodings might depend on the processor. */
  async function fill(node: NodeProcess): Promise<void> {
    const lines = Array.from({ length: ROW_COUNT }, (_, index) => ({
      key: `${node.name}/ü/${index}`,
      ...(index % 2 === 0
        ? { value: '🚢'.repeat(index) }
        : { base64: Buffer.alloc(index, 0xff).toString('base64') }),
      ...(index % 3 === 0 && { ttl: `${index + 1}d` }),
    }));
    const body = lines.map((line) => `${JSON.stringify(line)}\n`).join('');
    expect(await (await fetch(`${node.url}/import`, { method: 'POST', body })).text()).to.include('"done"');
  }

  /** Returns the exported rows, without the lines that name the cluster and its position. */
  async function rowsOf(node: NodeProcess): Promise<readonly string[]> {
    const lines = (await (await fetch(`${node.url}/export`)).text()).split('\n');
    return lines.filter((line) => line.startsWith('{"key"'));
  }

  it("answers the README's calls, and runs Lua for a gateway", async () => {
    const primary = await start('primary', 'arm64', { 'ack-default': 'step' });
    const replica = await start('replica', 'arm64', { 'ack-default': 'step', follow: primary.url });
    await cluster.inStep();
    const calls = [...fs.readFileSync(README, 'utf8').matchAll(/^(curl .+?) +# → (.+)$/gm)];
    expect(calls).to.have.length(5);
    const portOf = (node: NodeProcess): string => new URL(node.url).host;
    for (const [, command, reply] of calls) {
      const typed = command!
        .replace('localhost:4455', portOf(primary))
        .replace('localhost:4466', portOf(replica));
      expect((await run('sh', '-c', typed)).trim(), command).to.equal(reply);
    }

    const port = await freePort();
    const flags = ['--port', String(port), '--url', primary.url, '--timeout', `${LIMIT_MS}ms`];
    await using gateway = await startGateway(port, [programs.arm64, 'redis', ...flags]);
    using wire = new Wire(gateway.port);
    expect(await wire.call('EVAL', "return redis.call('set', KEYS[1], 6 * 7)", '1', 'answer')).to.include(
      'OK',
    );
    expect(await primary.get('redis/0/answer')).to.equal('42');
  });

  it('takes over from an x64 primary, and is taken over from', async () => {
    const flags = { 'ack-default': 'step', arbiter: `file://${cluster.directory}/arbiter` };
    const x64 = await start('x64', 'x64', flags);
    const arm64 = await start('arm64', 'arm64', { ...flags, follow: x64.url });
    for (const [dying, successor] of [
      [x64, arm64],
      [arm64, x64],
    ] as const) {
      await fill(dying);
      await eventually(async () => (await dying.status()).failover?.isPossible === true, LIMIT_MS);
      const rows = await rowsOf(dying);
      await dying.kill();
      await eventually(async () => (await successor.request('GET', '/primary')).status === 200, LIMIT_MS);
      expect(await rowsOf(successor)).to.deep.equal(rows);
      dying.launch();
      await eventually(() => dying.isHealthy(), LIMIT_MS);
    }
    expect(await rowsOf(x64)).to.have.length(2 * ROW_COUNT);
    await arm64.caughtUpWith(x64, LIMIT_MS);
    const lsn = await x64.visibleLsn();
    // After its restart, the emulated node's table may need longer than the 5 s that a digest waits for it.
    await eventually(async () => !(await arm64.digest(lsn)).includes('error:timeout'), LIMIT_MS);
    expect(await arm64.digest(lsn)).to.equal(await x64.digest(lsn));
  });

  for (const [from, to] of [
    ['x64', 'arm64'],
    ['arm64', 'x64'],
  ] as const) {
    it(`moves a data directory, a snapshot and an archive from ${from} to ${to}`, async () => {
      const path = (name: string): string => join(cluster.directory, name);
      const archive = `file://${path('archive')}`;
      const source = await start('source', from, { archive, 'archive-interval-ms': '200ms' });
      await fill(source);
      const rows = await rowsOf(source);
      expect(rows).to.have.length(ROW_COUNT);
      fs.writeFileSync(
        path('backup'),
        Buffer.from(await (await fetch(`${source.url}/snapshot`)).arrayBuffer()),
      );
      await eventually(async () => {
        const status = await source.status();
        return (
          status.archive?.position === status.positions.visible && status.archive.restorableSince !== null
        );
      }, LIMIT_MS);
      // After a kill, the other processor has to read the log and SQLite's WAL too.
      await source.kill();

      fs.renameSync(path('source'), path('moved'));
      await run(programs[to], 'snapshot', 'restore', path('backup'), path('from-snapshot'));
      await run(programs[to], 'restore', '--from', archive, path('from-archive'));
      for (const name of ['moved', 'from-snapshot', 'from-archive']) {
        const node = await start(name, to);
        expect(await rowsOf(node), name).to.deep.equal(rows);
        await node.kill();
      }
    });
  }
});
