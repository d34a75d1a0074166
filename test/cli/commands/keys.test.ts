import { expect } from 'chai';
import { type FakeNode, answerProblem, startFakeNode } from '../../client/admin/fake-node.ts';
import { type Finished, shiplog } from '../shiplog-process.ts';

const SHOWN = '1.c04d-42';
const LOST = '1.dead-43';

describe('shiplog keys', () => {
  let node: FakeNode;

  beforeEach(async () => {
    node = await startFakeNode((request, response) => {
      const query = new URL(request.url!, node.url).searchParams;
      if (query.get('min') === LOST) return answerProblem(response, 410, 'position-lost');
      const found = query.has('count') ? { count: 3 } : { keys: [] };
      const document = request.method === 'DELETE' ? { type: 'done', deleted: 3 } : found;
      response.end(`${JSON.stringify({ ...document, position: SHOWN })}\n`);
    });
  });

  afterEach(() => node.close());

  function keys(...flags: readonly string[]): Promise<Finished> {
    return shiplog(['keys', 'user', ...flags, '--url', node.url]);
  }

  describe('--min', () => {
    it('makes --count wait for the position', async () => {
      expect(await keys('--count', '--min', SHOWN)).to.include({ code: 0, stdout: '3\n' });
      expect(node.requests).to.deep.equal(['GET /status', `GET /keys?prefix=user&min=${SHOWN}&count=true`]);
    });

    it('makes --delete wait for the position', async () => {
      expect(await keys('--delete', '--yes', '--min', SHOWN)).to.include({ code: 0 });
      expect(node.requests).to.have.length(3);
      expect(node.requests[0]).to.match(/^GET /).and.include(`min=${SHOWN}`);
      expect(node.requests.slice(1)).to.deep.equal(['POST /import', 'DELETE /keys?prefix=user']);
    });

    it('keeps --delete from deleting if the position is lost', async () => {
      const { code, stderr } = await keys('--delete', '--yes', '--min', LOST);
      expect(code).not.to.equal(0);
      expect(stderr).to.include('position-lost');
      expect(node.requests.join()).not.to.include('DELETE');
    });
  });

  describe('--count with --delete', () => {
    it('is refused even with --yes, and sends no request', async () => {
      const { code, stderr } = await keys('--count', '--delete', '--yes');
      expect(code).to.equal(2);
      expect(stderr).to.include('use either --count or --delete');
      expect(node.requests).to.deep.equal([]);
    });
  });
});
