import { execFile } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, type Server, createServer } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { openReplica } from '../../lib/embedded/open-replica.ts';
import { rejectionOf } from '../env/rejection.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';

const ENTRY = join(import.meta.dirname, '../../lib/embedded/open-replica.ts');
const REFUSES_THREADS = "if (!require('node:worker_threads').isMainThread) throw new Error('no threads');";

describe('an embedded replica', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    primary = await cluster.start('primary');
    await primary.set('key', 'value');
    writeFileSync(join(cluster.directory, 'preload.cjs'), REFUSES_THREADS);
  });
  after(() => cluster.dispose());

  /** Returns a program in which `open(dataDir, options)` opens a replica. */
  const programOf = (code: string): string => `
    import { openReplica } from ${JSON.stringify(ENTRY)};
    const open = (dataDir, options) => openReplica({ follow: '${primary.url}', dataDir, ...options });
    ${code}`;

  async function outputOf(flags: readonly string[], variables: NodeJS.ProcessEnv = {}): Promise<string> {
    const options = { cwd: cluster.directory, env: { ...process.env, ...variables }, timeout: 60_000 };
    return (await promisify(execFile)(process.execPath, flags, options)).stdout.trim();
  }

  /** Opens a replica in each of two workers of node:cluster. Returns each worker's URL or error code. */
  async function openInWorkers(name: string, port: number): Promise<readonly string[]> {
    const program = programOf(`
      import cluster from 'node:cluster';
      import { once } from 'node:events';
      if (cluster.isWorker) {
        const opening = open('${name}-' + cluster.worker.id, { port: ${port} });
        process.send(await opening.then(({ url }) => url, ({ code }) => code));
      } else {
        // node:cluster emits this event only for a port that the workers can share.
        cluster.on('listening', ({ id }) => { throw new Error('worker ' + id + ' has a shared port'); });
        const workers = [cluster.fork(), cluster.fork()];
        const answers = await Promise.all(workers.map((worker) => once(worker, 'message')));
        for (const worker of workers) worker.process.kill('SIGKILL');
        console.log(answers.map(([answer]) => answer).join(' '));
      }`);
    writeFileSync(join(cluster.directory, `${name}.mjs`), program);
    return (await outputOf([`${name}.mjs`])).split(' ');
  }

  it('gets a port of its own in each worker of node:cluster (slow)', async () => {
    const urls = await openInWorkers('free', 0);
    expect(new Set(urls.map((url) => new URL(url).port)).size).to.equal(2);
  });

  it('does not share a configured port with another worker (slow)', async () => {
    const port = await freePort();
    expect(await openInWorkers('fixed', port)).to.have.members([`http://127.0.0.1:${port}`, 'port-in-use']);
  });

  it("keeps the program's flags away from its threads (slow)", async () => {
    const program = programOf(
      "await using local = await open('flags'); console.log(await local.get('key'));",
    );
    expect(await outputOf(['--require=./preload.cjs', '--input-type=module', '-e', program])).to.equal(
      'value',
    );
  });

  it('fails with the reason if its threads cannot start (slow)', async () => {
    const program = programOf(
      "await open('broken').catch(({ code, message }) => console.log(code, message));",
    );
    const said = await outputOf(['--input-type=module', '-e', program], {
      NODE_OPTIONS: '--require=./preload.cjs',
    });
    expect(said).to.match(/^not-ready .*no threads/);
  });

  it('is no successor in an automatic failover, although it has the arbiter (slow)', async () => {
    const arbiter = `file://${cluster.directory}/arbiter`;
    const arbitrated = await cluster.start('arbitrated', { arbiter, 'ack-default': 'step' });
    const options = { follow: arbitrated.url, name: 'app', arbiter, ackDefault: 'step' } as const;
    await using local = await openReplica({ ...options, dataDir: join(cluster.directory, 'app') });
    await local.set('key', 'value');
    const obstacles = async (): Promise<string> =>
      JSON.stringify((await arbitrated.status()).failover?.obstacles);
    await eventually(async () => (await obstacles()).includes('app never takes over'));
    expect((await arbitrated.status()).failover).to.include({ arbiter, isPossible: false });
  });

  it('refuses a key that is no string, as the client does', async () => {
    await using local = await openReplica({ follow: primary.url, dataDir: join(cluster.directory, 'keys') });
    expect(await rejectionOf(local.get(42 as never))).to.include({ code: 'bad-key' });
  });

  it('takes another port if the one that it chose is taken before it listens', async () => {
    const rival = createServer();
    // The replica's first server only finds a free port. The rival binds that port as soon as it is released.
    const onListening = (message: unknown): void => {
      unsubscribe('tracing:net.server.listen:asyncEnd', onListening);
      const { server } = message as { readonly server: Server };
      const { port } = server.address() as AddressInfo;
      server.once('close', () => rival.listen(port, '127.0.0.1'));
    };
    subscribe('tracing:net.server.listen:asyncEnd', onListening);
    try {
      await using local = await openReplica({
        follow: primary.url,
        dataDir: join(cluster.directory, 'raced'),
      });
      expect(rival.listening).to.equal(true);
      expect(await local.get('key')).to.equal('value');
    } finally {
      rival.close();
    }
  });
});
