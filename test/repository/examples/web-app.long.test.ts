/**
 * These tests drive two processes of examples/web-app.ts against three real nodes, also through a failover.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';

const PROGRAM = join(import.meta.dirname, '../../../examples/web-app.ts');

interface Page {
  readonly status: number;
  readonly body: unknown;
  readonly cookie: string;
}

describe('the example web-app.ts', () => {
  const processes: ChildProcess[] = [];
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let third: NodeProcess;
  let east: string;
  let west: string;

  before(async () => {
    cluster = await TestCluster.create();
    [primary, replica] = await cluster.startPair();
    third = await cluster.start('third', { 'ack-default': 'step', follow: primary.url });
    await cluster.inStep();
    const urls = cluster.nodes.map(({ url }) => url);
    // One process reads from the primary, and the other process reads from a replica.
    [east, west] = await Promise.all([startApp(urls), startApp(urls.toReversed())]);
  });
  after(async () => {
    for (const child of processes) child.kill('SIGKILL');
    await cluster.dispose();
  });

  async function startApp(urls: readonly string[]): Promise<string> {
    const child = spawn(process.execPath, [PROGRAM, ...urls], {
      env: { ...process.env, PORT: '0', SESSION_SECRET: 'test' },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    processes.push(child);
    const [line] = (await once(createInterface(child.stdout), 'line')) as [string];
    return line.replace('listening on ', '');
  }

  it('shares a login between its processes', async () => {
    const { cookie } = await logIn(east, 'ann');
    await third.caughtUpWith(primary);
    expect((await get(`${west}/`, cookie)).body).to.deep.equal({ user: 'ann' });
    expect((await get(`${west}/`)).body).to.deep.equal({ user: null });
  });

  it('allows each user five login attempts over all its processes', async () => {
    const statuses = [];
    for (const app of [east, west, east, west, east]) {
      statuses.push((await logIn(app, 'eve', 'guess')).status);
    }
    statuses.push((await logIn(west, 'eve')).status, (await logIn(west, 'bob')).status);
    expect(statuses).to.deep.equal([401, 401, 401, 401, 401, 429, 200]);
  });

  it('shares cached products between its processes', async () => {
    expect((await get(`${east}/products/1`)).body).to.deep.equal(product('1', false));
    await eventually(() => isCached('1'));
    await third.caughtUpWith(primary);
    expect((await get(`${west}/products/1`)).body).to.deep.equal(product('1', true));
  });

  it('answers product pages while there is no primary, and sessions after a promotion', async () => {
    const { cookie } = await logIn(east, 'cy');
    await get(`${east}/products/known`);
    await eventually(() => isCached('known'));
    await cluster.inStep();

    await primary.kill();
    // This login needs a primary. If a page below waited for a write, the login would time out before that
    // page.
    let hasLoginEnded = false;
    const waitingLogin = logIn(west, 'dee').finally(() => (hasLoginEnded = true));
    const waitingPage = get(`${east}/`, cookie);
    const readPages = async (app: string, newId: string): Promise<void> => {
      expect((await get(`${app}/products/known`)).body).to.deep.equal(product('known', true));
      expect((await get(`${app}/products/${newId}`)).body).to.deep.equal(product(newId, false));
    };
    for (const round of [1, 2, 3]) {
      await Promise.all([readPages(east, `east-${round}`), readPages(west, `west-${round}`)]);
    }
    expect(hasLoginEnded, 'the login ended before the pages').to.equal(false);

    await eventually(() => replica.promote());
    expect((await waitingPage).body).to.deep.equal({ user: 'cy' });
    const login = await waitingLogin;
    expect((await get(`${east}/`, login.cookie)).body).to.deep.equal({ user: 'dee' });
    expect(await replica.get('example/logins/dee')).to.equal('1');
    await eventually(async () => (await isCached('east-3')) && (await isCached('west-3')));
    await Promise.all([readPages(east, 'east-4'), readPages(west, 'west-4')]);
  });

  it('sends the report once, however many requests ask for it at the same time', async () => {
    const pages = await Promise.all([east, west, east, west].map((app) => post(`${app}/report`, {})));
    const reports = pages.map(({ body }) => (body as { report: string }).report);
    expect(reports.toSorted()).to.deep.equal(['already sent', 'already sent', 'already sent', 'sent']);
  });

  async function isCached(id: string): Promise<boolean> {
    return (await replica.get(`example/cache/keyv/keyv:${id}`)) !== undefined;
  }
});

function product(id: string, isCached: boolean): object {
  return { description: `product ${id}`, isCached };
}

function logIn(app: string, user: string, password = 'demo'): Promise<Page> {
  return post(`${app}/login`, { user, password });
}

async function get(url: string, cookie = ''): Promise<Page> {
  return pageOf(await fetch(url, { headers: { cookie } }));
}

async function post(url: string, form: Record<string, string>): Promise<Page> {
  return pageOf(await fetch(url, { method: 'POST', body: new URLSearchParams(form) }));
}

async function pageOf(response: Response): Promise<Page> {
  const { ok, status, headers } = response;
  const body: unknown = await (ok ? response.json() : response.text());
  return { status, body, cookie: headers.get('set-cookie')?.split(';')[0] ?? '' };
}
