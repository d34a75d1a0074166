import { rm } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';
import { expect } from 'chai';
import { type Client, connect } from '../../../lib/client/index.ts';
import type { NodeStatus } from '../../../lib/protocol/status-document.ts';
import { makeTemporaryDirectory } from '../../env/temporary-directory.ts';
import { Wire } from '../../redis/wire.ts';
import { ComposeProject } from './compose-project.ts';

const MEMBERS = ['node1', 'node2'];
/** docs/operate/containers.md gets a client's token with this command. */
const PRINT_TOKEN = ['sed', '-n', 's/^client-write //p', '/etc/shiplog/tokens'];

describe('the services of the Compose file, as processes', () => {
  let directory: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  let project: ComposeProject;
  let token: string;
  let client: Client;

  before(async () => {
    directory = await makeTemporaryDirectory();
    project = await ComposeProject.create(directory.path);
    await project.up();
    token = (await project.exec('node1', PRINT_TOKEN)).trim();
    const urls = MEMBERS.map((name) => project.urlOf(name));
    client = connect(urls, { token, timeout: '60s' });
  });
  after(async () => {
    await project.kill();
    await directory.remove();
  });

  async function statusOf(name: string): Promise<NodeStatus> {
    const headers = { authorization: `Bearer ${token}` };
    const response = await fetch(`${project.urlOf(name)}/status`, { headers });
    expect(response.status).to.equal(200);
    return (await response.json()) as NodeStatus;
  }

  /** Starts what is not running, and returns the two nodes as soon as a failover is possible. */
  async function readyPair(): Promise<{ primary: string; replica: string }> {
    await project.up();
    for (;;) {
      const statuses = await Promise.all(MEMBERS.map(statusOf));
      const primary = MEMBERS[statuses.findIndex(({ role }) => role === 'primary')];
      if (primary !== undefined && statuses.every(({ failover }) => failover?.isPossible === true)) {
        return { primary, replica: MEMBERS.find((other) => other !== primary)! };
      }
      await setTimeout(100);
    }
  }

  it('refuses requests without a token, also at the witness', async () => {
    for (const name of [...MEMBERS, 'witness']) {
      const response = await fetch(`${project.urlOf(name)}/get/color`);
      expect(await response.text(), name).to.include('token-required');
    }
  });

  it('fails over when the primary is killed and loses its volume, and takes that node back', async () => {
    await readyPair();
    await client.set('before the kill', 'kept');

    // On a busy machine, the write may have left the replica behind.
    const { primary, replica } = await readyPair();
    await project.signal(primary, 'SIGKILL');
    await rm(project.directoryOf(primary), { recursive: true });
    await client.set('after the kill', 'written');

    expect(await readyPair()).to.deep.equal({ primary: replica, replica: primary });
    const returned = connect(project.urlOf(primary), { token });
    expect(await returned.get('before the kill')).to.equal('kept');
    expect(await returned.get('after the kill')).to.equal('written');
  });

  it('serves Redis clients that know the password', async () => {
    await readyPair();
    using wire = new Wire(Number(new URL(project.urlOf('redis')).port));
    await wire.call('auth', (await project.exec('redis', ['cat', '/etc/shiplog/redis-password'])).trim());
    expect(await wire.call('set', 'color', 'blue')).to.equal('+OK');
    expect(await client.get('redis/0/color')).to.equal('blue');
  });

  it('keeps data and tokens when all services stop and start again', async () => {
    await readyPair();
    await client.set('before the stop', 'kept');

    const exitCodes = await Promise.all(MEMBERS.map((name) => project.signal(name, 'SIGTERM')));
    exitCodes.push(await project.signal('witness', 'SIGTERM'));
    expect(exitCodes).to.deep.equal([0, 0, 0]);

    await readyPair();
    expect(await client.get('before the stop')).to.equal('kept');
  });
});
