import { expect } from 'chai';
import { spy } from 'sinon';
import { DiskFullError } from '../../../lib/base/errors.ts';
import type { PromoteEvent } from '../../../lib/protocol/promotion-document.ts';
import { readToBreak } from '../../support/read-to-break.ts';
import { TestServer, problemOf, rawProblemOf } from '../test-server.ts';

describe('POST /promote', () => {
  let server: TestServer;
  let promotions: readonly unknown[][];
  beforeEach(async () => {
    server = await TestServer.start();
    promotions = spy(server.node.admin, 'promote').args;
  });
  afterEach(async () => {
    await server.stop();
  });

  function promote(body: string): ReturnType<TestServer['raw']> {
    return server.raw(
      `POST /promote HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ` +
        `${body.length}\r\n\r\n${body}`,
    );
  }

  it('hands on what is wanted, and up to which kind', async () => {
    expect((await promote(''))!.status).to.equal(200);
    expect(
      (await promote('{"force":true,"acceptLoss":12,"dryRun":true,"expectKind":"forced"}'))!.status,
    ).to.equal(200);
    expect(promotions.flat()).to.deep.equal([
      { force: false, isDryRun: false, acceptLoss: null, expectKind: undefined },
      { force: true, isDryRun: true, acceptLoss: 12, expectKind: 'forced' },
    ]);
  });

  it('breaks its stream off after the last event, unless that shows success', async () => {
    const refusal = { code: 'promotion-refused', message: 'no' };
    const answerTo = (last: object, body = ''): Promise<Response> => {
      server.node.admin.promote = async function* () {
        yield last as PromoteEvent;
      };
      return server.post('/promote', body);
    };
    const plan = { type: 'plan', plan: { refusal: null } };
    expect(await (await answerTo({ type: 'promoted' })).json()).to.deep.equal({ type: 'promoted' });
    expect(await (await answerTo(plan, '{"dryRun":true}')).json()).to.deep.equal(plan);
    for (const [last, body] of [
      [{ type: 'refused', ...refusal }, ''],
      [{ type: 'plan', plan: { refusal } }, '{"dryRun":true}'],
      [plan, ''],
    ] as const) {
      expect(JSON.parse(await readToBreak(await answerTo(last, body)))).to.deep.equal(last);
    }
  });

  describe('with progress=false', () => {
    const plan = { type: 'plan', plan: { refusal: null } };
    const refusal = { code: 'promotion-refused', message: 'no', betterUrl: 'http://c', command: 'promote c' };

    function answerTo(events: readonly object[], body = ''): Promise<Response> {
      server.node.admin.promote = async function* () {
        yield* events as PromoteEvent[];
      };
      return server.post('/promote?progress=false', body);
    }

    it('answers with the last event alone', async () => {
      expect(await (await answerTo([plan, { type: 'promoted' }])).json()).to.deep.equal({ type: 'promoted' });
      expect(await (await answerTo([plan], '{"dryRun":true}')).json()).to.deep.equal(plan);
    });

    it('gives a refusal its status, also in a dry run', async () => {
      for (const response of [
        await answerTo([plan, { type: 'refused', ...refusal }]),
        await answerTo([plan, { type: 'refused', ...refusal, code: 'token-required' }]),
        await answerTo([{ type: 'plan', plan: { refusal } }], '{"dryRun":true}'),
      ]) {
        const problem = await problemOf(response, 409, 'promotion-refused');
        expect(problem).to.include({ detail: 'no', betterUrl: 'http://c', command: 'promote c' });
      }
    });

    it('tells an unknown outcome from a refusal', async () => {
      for (const last of [plan, { type: 'refused', ...refusal, code: 'outcome-unknown' }]) {
        await problemOf(await answerTo([last]), 504, 'outcome-unknown');
      }
    });

    it('does not promote if the value is misspelled', async () => {
      await problemOf(await server.post('/promote?progress=no', ''), 400, 'bad-request');
      expect(promotions).to.deep.equal([]);
    });
  });

  for (const body of [
    '{"expectKind":"gently"}',
    '{"expectKind":null}',
    '{"expectKind":1}',
    '{"force":"yes"}',
    '{"acceptLoss":-1}',
    '{"haste":true}',
    'null',
  ]) {
    it(`refuses ${body}`, async () => {
      rawProblemOf(await promote(body), 400, 'bad-request');
      expect(promotions).to.deep.equal([]);
    });
  }
});

describe('POST /forget', () => {
  it('says that the disk is full where the node is, and names no file', async () => {
    const server = await TestServer.start();
    server.node.admin.forget = () => Promise.reject(new DiskFullError('can not write to /data/members.json'));
    const answer = await server.raw(
      'POST /forget?node=b HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n',
    );
    expect(rawProblemOf(answer, 507, 'disk-full')['detail']).not.to.contain('/data');
    await server.stop();
  });

  it('calls an unknown node no key', async () => {
    const server = await TestServer.start();
    const answer = await server.raw(
      'POST /forget?node=b HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n',
    );
    expect(rawProblemOf(answer, 404, 'not-found')['title']).not.to.contain('key');
    await server.stop();
  });
});

describe('POST /admin/failover/pause and /admin/failover/resume', () => {
  let server: TestServer;
  beforeEach(async () => {
    server = await TestServer.start();
  });
  afterEach(() => server.stop());

  const post = (action: string): Promise<Response> =>
    server.fetch(`/admin/failover/${action}`, { method: 'POST' });

  it('answer with the new state and the members that were not reached', async () => {
    server.node.admin.setFailoverPaused = async (isPaused) => ({ isPaused, unreached: ['b'] });
    expect(await (await post('pause')).json()).to.deep.equal({ isPaused: true, unreached: ['b'] });
    expect(await (await post('resume')).json()).to.deep.equal({ isPaused: false, unreached: ['b'] });
  });

  it('refuse a parameter, and a node without an arbiter', async () => {
    await problemOf(await post('pause?for=1h'), 400, 'unknown-parameter');
    await problemOf(await post('pause'), 400, 'bad-request');
  });
});
