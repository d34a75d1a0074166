import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { checkLag, monitorLag } from '../../../lib/cli/connection/lag-check.ts';
import { exitCodeOf } from '../../../lib/cli/exit-codes.ts';
import { type ProgramOptions, createProgram } from '../../../lib/cli/program.ts';
import type { StatusDocument } from '../../../lib/client/admin/status-document.ts';
import { type FakeNode, startFakeNode, tableRoute } from '../../client/admin/fake-node.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { type TestContext, createTestContext } from '../test-context.ts';

const replica = (lagMs: number | null, connected = true): object => ({
  name: 'b',
  role: 'replica',
  readDefault: 'any',
  upstream: { url: 'http://a:4455', connected, lagMs },
});
const nodeWith = (status: object) => ({ status: async () => status as StatusDocument });

describe('the check whether a node is behind', () => {
  let context: TestContext;
  beforeEach(() => void (context = createTestContext()));
  afterEach(() => context.environment.transport.close());

  for (const [reason, status] of Object.entries({
    'it was last up to date': replica(60_000),
    'it has not caught up with a primary': replica(null),
    'it is not connected to http://a:4455': replica(100, false),
    'it follows no primary': { role: 'replica', readDefault: 'any', upstream: null },
    'it has lost touch with a replica': { role: 'primary', doubt: 'alone' },
  })) {
    it(`warns: ${reason}`, async () => {
      await checkLag(context, nodeWith(status), {});
      expect(context.said.stderr).to.include(reason);
    });
  }

  it('passes a primary, and a replica that keeps up, even if it is not in step', async () => {
    for (const status of [{ role: 'primary' }, replica(0), { ...replica(900), doubt: 'behind' }]) {
      await checkLag(context, nodeWith(status), { failIfBehind: true });
    }
    expect(context.said.stderr).to.equal('');
  });

  it('warns of a replica that refuses stale reads only if the command accepts them', async () => {
    const node = nodeWith({ ...replica(60_000), readDefault: 'current' });
    await checkLag(context, node, {});
    expect(context.said.stderr).to.equal('');
    await checkLag(context, node, { allowStale: true });
    expect(context.said.stderr).to.include('b may be behind');
  });

  it('needs the status only for --fail-if-behind', async () => {
    const node = { status: () => Promise.reject(new Error('refused')) };
    await checkLag(context, node, {});
    expect(await checkLag(context, node, { failIfBehind: true }).catch(String)).to.include('refused');
  });

  it('fails at once on an invalid token file, with which a watch would keep trying', async () => {
    const node = { status: () => Promise.reject(new ShiplogError('bad-config', 'no token')) };
    expect(await checkLag(context, node, {}).catch(exitCodeOf)).to.equal(78);
  });

  it('warns a watcher once of each lasting lag, and not of a short one', async () => {
    const clock = new FakeClock();
    const end = new AbortController();
    let status = replica(0);
    const timed = { ...context, environment: { ...context.environment, clock } };
    const monitoring = monitorLag(timed, () => nodeWith(status), {}, end.signal).catch(() => {});
    const warnings: number[] = [];
    for (const isConnected of [false, true, false, false, false, true, false, false]) {
      status = replica(0, isConnected);
      await clock.advance(5_000);
      warnings.push(context.said.stderr.split('may be behind').length - 1);
    }
    end.abort();
    await monitoring;
    expect(warnings).to.deep.equal([0, 0, 0, 1, 1, 1, 1, 2]);
  });

  for (const line of [
    'get k --url URL',
    'keys --url URL',
    'keys --count --url URL',
    'du --url URL',
    'history k --url URL',
    'watch --url URL',
    'export --url URL',
    'export FILE --url URL',
    'snapshot save URL FILE',
  ]) {
    describe(`in shiplog ${line}`, () => {
      let node: FakeNode;
      let directory: string;
      beforeEach(async () => {
        node = await startFakeNode(tableRoute({ status: replica(60_000) }));
        directory = await mkdtemp(join(tmpdir(), 'shiplog-lag-'));
      });
      afterEach(() => Promise.all([node.close(), rm(directory, { recursive: true })]));

      async function run(...flags: readonly string[]): Promise<number> {
        const words = line.replace('URL', node.url).replace('FILE', join(directory, 'copy')).split(' ');
        const options: Partial<ProgramOptions> = { useClientFiles: () => {}, results: new PassThrough() };
        const program = await createProgram(context, options as ProgramOptions, words[0]);
        return program.parseAsync([...words, ...flags], { from: 'user' }).then(() => 0, exitCodeOf);
      }

      it('warns, and goes on to read', async () => {
        await run();
        expect(context.said.stderr).to.include('b may be behind');
        expect(node.requests.at(-1)).to.match(/^GET \/(get|keys|usage|history|watch|export|snapshot)/);
      });

      it('fails with --fail-if-behind, reads nothing and leaves no file', async () => {
        expect(await run('--fail-if-behind')).to.equal(75);
        expect(node.requests).to.deep.equal(['GET /status']);
        expect(await readdir(directory)).to.deep.equal([]);
      });
    });
  }
});
