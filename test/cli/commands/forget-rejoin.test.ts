import { expect } from 'chai';
import {
  type FakeNode,
  type FakeRoute,
  answerProblem,
  startFakeNode,
  tableRoute,
} from '../../client/admin/fake-node.ts';
import { shiplog } from '../shiplog-process.ts';

describe('forget and rejoin', () => {
  let nodes: FakeNode[] = [];
  afterEach(async () => {
    await Promise.all(nodes.map((node) => node.close()));
    nodes = [];
  });

  async function start(route: FakeRoute): Promise<FakeNode> {
    const node = await startFakeNode(route);
    nodes.push(node);
    return node;
  }

  /** Answers orders, and the rest like any node. */
  function ordered(answer: FakeRoute, options: Parameters<typeof tableRoute>[0]): FakeRoute {
    const table = tableRoute(options);
    return (request, response, body) =>
      request.method === 'POST' ? answer(request, response, body) : table(request, response, body);
  }

  const yes: FakeRoute = (_request, response) => void response.end('OK');
  const DIVERGED = {
    role: 'replica',
    state: 'diverged',
    fence: { kind: 'diverged', reason: 'LSN 7 through 9 are not in the history of new' },
  };

  describe('forget', () => {
    it('sends the request to the primary', async () => {
      const primary = await start(ordered(yes, { name: 'p' }));
      const replica = await start(
        tableRoute({
          name: 'r',
          members: () => [primary.url],
          status: { role: 'replica', state: 'following' },
        }),
      );
      expect(await shiplog(['forget', 'replica-2', '--url', replica.url])).to.deep.equal({
        code: 0,
        stdout: '',
        stderr: `✓ p (${primary.url}) has forgotten replica-2\n`,
      });
      expect(primary.requests).to.include('POST /forget?node=replica-2');
      expect(replica.requests).to.deep.equal(['GET /status']);
    });

    it('exits with 3 for an unknown member, and with 75 without a primary', async () => {
      const primary = await start(
        ordered((_request, response) => answerProblem(response, 404, 'not-found'), {}),
      );
      expect((await shiplog(['forget', 'nobody', '--url', primary.url])).code).to.equal(3);
      const replica = await start(tableRoute({ status: { role: 'replica', state: 'following' } }));
      const { code, stderr } = await shiplog(['forget', 'a', '--url', replica.url]);
      expect(code).to.equal(75);
      expect(stderr).to.include('only the primary can forget a node');
      expect(replica.requests).to.deep.equal(['GET /status']);
    });
  });

  describe('rejoin', () => {
    it('says why the node waits, lets it go on, and names the file with what was set aside', async () => {
      let salvage = ['older'];
      const status = {
        ...DIVERGED,
        get salvage() {
          return salvage;
        },
      };
      const setAside: FakeRoute = (_request, response) => {
        response.end('OK');
        setTimeout(() => (salvage = ['older', '1.c04d-9.ndjson']), 300);
      };
      const node = await start(ordered(setAside, { name: 'r', status }));
      const { code, stdout, stderr } = await shiplog(['rejoin', node.url, '--yes', '--json']);
      expect({ code, stdout }).to.deep.equal({
        code: 0,
        stdout: `${JSON.stringify({ node: 'r', url: node.url, salvageFile: '/somewhere/data/salvage/1.c04d-9.ndjson' })}\n`,
      });
      expect(stderr).to.include('r is diverged: LSN 7 through 9 are not in the history of new');
      expect(node.requests.slice(0, 2)).to.deep.equal(['GET /status', 'POST /rejoin']);
    });

    it('has a replica replace its data where its table is damaged', async () => {
      const table = { verdict: 'damaged', position: '1.c04d-9', reason: 'somebody was there' };
      const node = await start(
        ordered(yes, { name: 'r', status: { role: 'replica', state: 'following', table } }),
      );
      const { code, stderr } = await shiplog(['rejoin', node.url, '--yes']);
      expect(code).to.equal(0);
      expect(stderr)
        .to.include('the table of r is damaged since 1.c04d-9: somebody was there')
        .and.to.include('r fetches a snapshot and follows');
      expect(node.requests).to.deep.equal(['GET /status', 'POST /rejoin']);
    });

    it('refuses a node that needs no rejoin', async () => {
      const node = await start(ordered(yes, { name: 'r', status: { role: 'replica', state: 'following' } }));
      const { code, stderr } = await shiplog(['rejoin', node.url, '--yes']);
      expect(code).to.equal(1);
      expect(stderr).to.include('needs no rejoin: it is following');
      expect(node.requests).to.deep.equal(['GET /status']);
    });

    it('sets nothing aside of a node that was told to follow another cluster', async () => {
      const fence = { kind: 'diverged', reason: 'http://x belongs to another cluster', isForeign: true };
      const node = await start(ordered(yes, { name: 'r', status: { ...DIVERGED, fence } }));
      const { code, stderr } = await shiplog(['rejoin', node.url, '--yes']);
      expect({ code, stderr }).to.deep.equal({
        code: 1,
        stderr: `shiplog: r (${node.url}) has nothing to set aside: http://x belongs to another cluster\n`,
      });
      expect(node.requests).to.deep.equal(['GET /status']);
    });

    it('exits with 2 without a terminal to ask at', async () => {
      const node = await start(ordered(yes, { status: DIVERGED }));
      expect((await shiplog(['rejoin', node.url])).code).to.equal(2);
      expect(node.requests).to.deep.equal([]);
    });
  });
});
