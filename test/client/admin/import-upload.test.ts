import { expect } from 'chai';
import { ImportUpload } from '../../../lib/client/admin/import-upload.ts';
import { createRealEnvironment } from '../../../lib/env/real-environment.ts';
import { pause } from '../../support/cluster.ts';
import { startFakeNode } from './fake-node.ts';

const LINES = '{"key":"a","value":"1"}\n{"key":"b","value":"1"}\n{"key":"c","value":"1"}\n';

describe('ImportUpload', () => {
  for (const status of [502, 504]) {
    it(`asks the node how far it came where a proxy answered ${status}`, async () => {
      const { transport, clock } = createRealEnvironment();
      const node = await startFakeNode((request, response) => {
        if (request.method === 'GET') {
          response.end(JSON.stringify({ state: 'failed', lines: 2, position: '1.c04d-9' }));
        } else if (request.url!.includes('id=')) {
          response
            .writeHead(status, { 'content-type': 'text/html' })
            .end('<html><body><h1>Gateway Time-out</h1></body></html>\n');
        } else {
          response.end('{"type":"done","lines":0,"position":"1.c04d-1"}\n');
        }
      });
      const lines = (async function* () {
        yield Buffer.from(LINES);
      })();
      const { account } = await new ImportUpload({
        transport,
        clock,
        url: node.url,
        id: 'x',
        skip: 0,
        lines,
      }).run();
      await transport.close();
      await node.close();
      expect(account).to.deep.include({ lines: 2, isExact: true });
    });
  }

  it('sends nothing before the first line, because a node times out a silent body', async () => {
    const { transport, clock } = createRealEnvironment();
    const node = await startFakeNode((_request, response) =>
      response.end('{"type":"done","lines":3,"position":"1.c04d-9"}\n'),
    );
    const isAsked = (): boolean => node.requests.some((request) => request.includes('id='));
    let wasAsked: boolean | undefined;
    const lines = (async function* () {
      await pause(100);
      wasAsked = isAsked();
      yield Buffer.from(LINES);
    })();
    const { error } = await new ImportUpload({
      transport,
      clock,
      url: node.url,
      id: 'x',
      skip: 0,
      lines,
    }).run();
    await transport.close();
    await node.close();
    expect(error).to.equal(undefined);
    expect([wasAsked, isAsked()]).to.deep.equal([false, true]);
  });

  it('can be aborted before the first line', async () => {
    const { transport, clock } = createRealEnvironment();
    const node = await startFakeNode((_request, response) =>
      response.end('{"type":"done","lines":0,"position":"1.c04d-1"}\n'),
    );
    const leave = new AbortController();
    let isGivenBack = false;
    const source: AsyncIterator<Uint8Array> = {
      next: () => {
        leave.abort(new Error('ended by SIGINT'));
        return new Promise(() => {});
      },
      return: () => {
        isGivenBack = true;
        return Promise.resolve({ done: true, value: undefined });
      },
    };
    const lines = { [Symbol.asyncIterator]: () => source };
    const { account, error } = await new ImportUpload({
      transport,
      clock,
      url: node.url,
      id: 'x',
      skip: 7,
      lines,
      leave: leave.signal,
    }).run();
    await transport.close();
    await node.close();
    expect(error).to.have.property('message', 'ended by SIGINT');
    expect(account).to.deep.equal({ lines: 7, position: null, isExact: true });
    expect(isGivenBack, 'the file is closed').to.equal(true);
  });
});
