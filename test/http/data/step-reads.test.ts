import { Readable } from 'node:stream';
import { expect } from 'chai';
import { stub } from 'sinon';
import { TestServer, problemOf } from '../test-server.ts';

/** A node that is in step, or not, as a test says. */
describe('data calls on a node', () => {
  for (const isFast of [true, false]) {
    describe(isFast ? 'at the socket' : 'behind Koa', () => {
      let server: TestServer;
      beforeEach(async () => {
        server = await TestServer.start({ isFast });
        server.stubs.step();
        await server.post('/set/key', 'value');
      });
      afterEach(() => server.stop());

      const stepOf = ({ headers }: Response): string | null => headers.get('shiplog-step');

      it('in step say nothing of it', async () => {
        const read = await server.fetch('/get/key?read=step');
        expect([read.status, await read.text(), stepOf(read)]).to.deep.equal([200, 'value', null]);
      });

      it("that may be behind say so with each read, and with no write, which is the primary's", async () => {
        server.stubs.step({ doubt: 'behind', isSure: false });
        const reads = [
          await server.fetch('/get/key'),
          await server.fetch('/get/none'),
          await server.fetch('/keys'),
          await server.post('/mget', '{"keys":["key"]}', { 'content-type': 'application/json' }),
        ];
        expect(reads.map((read) => [read.status, stepOf(read)])).to.deep.equal([
          [200, 'behind'],
          [404, 'behind'],
          [200, 'behind'],
          [200, 'behind'],
        ]);
        expect(await reads[0]!.text()).to.equal('value');
        expect(stepOf(await server.post('/set/key', 'other'))).to.equal(null);
      });

      it('that is a primary without replicas say so with writes, too: nobody else has them', async () => {
        server.stubs.step({ doubt: 'alone', isSure: false });
        const answers = [
          await server.fetch('/get/key'),
          await server.post('/set/key', 'other'),
          await server.fetch('/del/key', { method: 'DELETE' }),
        ];
        expect(answers.map((answer) => [answer.status, stepOf(answer)])).to.deep.equal([
          [200, 'alone'],
          [200, 'alone'],
          [200, 'alone'],
        ]);
      });

      it('wait until it is in step where a read asks for that, or answer 503', async () => {
        const waits: number[] = [];
        server.stubs.step({
          isSure: false,
          untilSure: async (waitMs) => {
            waits.push(waitMs);
            if (waitMs < 1_000) throw server.node.step.notSure();
            await server.memory.put('key', 'newer');
            server.stubs.step();
          },
        });
        await problemOf(await server.fetch('/get/key?read=step&wait=10ms'), 503, 'not-in-step');
        expect(await (await server.fetch('/get/key?read=step')).text()).to.equal('newer');
        expect(waits).to.deep.equal([10, 5_000]);
      });

      it('do not show what others may lack before they show it', async () => {
        const { promise, resolve } = Promise.withResolvers<undefined>();
        server.stubs.step({ untilEverywhere: (lsn) => (lsn === 42 ? promise : undefined) });
        let isAnswered = false;
        const reading = server.fetch('/get/key').then((answer) => {
          isAnswered = true;
          return answer.text();
        });
        expect((await server.fetch('/get/none')).status).to.equal(404);
        expect(isAnswered).to.equal(false);
        await server.memory.clear();
        resolve(undefined);
        expect(await reading, 'what was found').to.equal('value');
      });

      it('keep the doubt with which their wait has ended, although they are in step again', async () => {
        server.stubs.step({ untilEverywhere: () => Promise.resolve('alone') });
        expect(stepOf(await server.fetch('/get/key?read=any'))).to.equal('alone');
        await problemOf(await server.fetch('/get/key?read=step'), 503, 'not-in-step');
      });

      it('name the position at which they read, though later writes came while they waited', async () => {
        const untilEverywhere = async (): Promise<undefined> => {
          await server.memory.put('later', 'v');
        };
        server.stubs.step({ untilEverywhere });
        for (const path of ['/get/key', '/get/none', '/keys', '/export']) {
          const readAt = `1.c04d-${server.memory.lsn}`;
          const answer = await server.fetch(path);
          expect(answer.headers.get('shiplog-position'), path).to.equal(readAt);
          expect(`1.c04d-${server.memory.lsn}`, `${path} has waited`).not.to.equal(readAt);
        }
      });

      it('that is alone say so when they refuse an increment', async () => {
        await server.post('/set/count', '1');
        server.stubs.step({ doubt: 'alone', isSure: false });
        const noNumber = await server.fetch('/incr/key', { method: 'POST' });
        const tooMany = await server.fetch('/incr/count?max=1', { method: 'POST' });
        expect([noNumber.status, stepOf(noNumber)]).to.deep.equal([409, 'alone']);
        expect([tooMany.status, stepOf(tooMany)]).to.deep.equal([429, 'alone']);
      });

      it('that is alone say so in head and last line of an import and of a deletion of many keys', async () => {
        server.stubs.step({ doubt: 'alone', isSure: false });
        const imported = await server.post('/import', '{"key":"a","value":"1"}\n');
        const deleted = await server.fetch('/keys?prefix=a', { method: 'DELETE' });
        for (const answer of [imported, deleted]) {
          const last = JSON.parse(await answer.text()) as Record<string, unknown>;
          expect(stepOf(answer)).to.equal('alone');
          expect(last).to.include({ type: 'done', step: 'alone' });
          expect(answer.headers.get('shiplog-position')).to.equal(last['position']);
        }
      });

      it('that is behind say so with an export and a snapshot', async () => {
        server.stubs.step({ doubt: 'behind', isSure: false });
        server.stubs.serve(() => Promise.resolve({ status: 200, headers: {}, body: Readable.from([]) }));
        for (const path of ['/export', '/snapshot']) {
          const answer = await server.fetch(path);
          expect([answer.status, stepOf(answer)], path).to.deep.equal([200, 'behind']);
        }
      });

      it('say nothing of a doubt that ended while read=step waited', async () => {
        const untilSure = async (): Promise<void> => {
          await Promise.resolve();
          server.stubs.step();
        };
        for (const path of ['/get/key', '/keys', '/export']) {
          server.stubs.step({ doubt: 'behind', isSure: false, untilSure });
          const answer = await server.fetch(`${path}?read=step`);
          expect([answer.status, stepOf(answer)], path).to.deep.equal([200, null]);
        }
      });

      it('say so if the node fell out of step while they waited for the others', async () => {
        const untilEverywhere = async (): Promise<undefined> => {
          await Promise.resolve();
          server.stubs.step({ doubt: 'alone', isSure: false });
        };
        server.stubs.step({ untilEverywhere });
        expect(stepOf(await server.fetch('/get/key'))).to.equal('alone');
        server.stubs.step({ untilEverywhere });
        await problemOf(await server.fetch('/get/key?read=step'), 503, 'not-in-step');
      });

      it('get a snapshot of the present position with read=step, though min names an earlier one', async () => {
        const serve = stub().resolves({ status: 200, headers: {}, body: Readable.from([]) });
        server.stubs.serve(serve);
        await server.fetch('/snapshot?read=step&min=1.c04d-1');
        expect(serve.lastCall.args[1]).to.deep.equal(server.node.reads.visiblePosition());
      });

      it('know no other way to read', async () => {
        await problemOf(await server.fetch('/get/key?read=fast'), 400, 'bad-request');
        await problemOf(await server.post('/set/key?read=step', 'x'), 400, 'unknown-parameter');
      });
    });
  }
});
