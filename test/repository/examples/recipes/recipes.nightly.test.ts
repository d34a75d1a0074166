/** These tests run the recipes for Python and Go against a real pair, and against scripted rare answers. */
import { expect } from 'chai';
import { execFile } from 'node:child_process';
import type { ServerResponse } from 'node:http';
import { promisify } from 'node:util';
import { connect as connectClient } from '../../../../lib/client/index.ts';
import { type NodeProcess, TestCluster, eventually, pause } from '../../../support/cluster.ts';
import { requires } from '../../../support/requires.ts';
import { TcpProxy } from '../../../support/tcp-proxy.ts';
import { TestCa } from '../../../support/test-ca.ts';
import {
  type ClientOptions,
  LANGUAGES,
  type Recipe,
  RecipeDriver,
  changesOf,
  hexOf,
} from './recipe-driver.ts';
import { type ScriptedAnswer, ScriptedNode, problem, silence, stream, success } from './scripted-node.ts';

const EVERY_BYTE = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)).toString('hex');

describe('the recipes', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let urls: readonly string[];
  const cleanUps: (() => Promise<void>)[] = [];

  before(async () => {
    cluster = await TestCluster.create();
    const pair = await cluster.startPair();
    [primary] = pair;
    urls = pair.map(({ url }) => url);
  });
  afterEach(() => Promise.all(cleanUps.splice(0).map((cleanUp) => cleanUp())));
  after(() => cluster.dispose());

  async function setInOneBatch(keys: readonly string[]): Promise<void> {
    const body = JSON.stringify({ operations: keys.map((key) => ({ set: key, value: 'v' })) });
    expect((await primary.request('POST', '/batch', { body })).status).to.equal(200);
  }

  /** Returns a proxy of the primary that cuts its first connection. */
  async function cuttingProxy(cutAfterBytes: number): Promise<TcpProxy> {
    const proxy = await TcpProxy.to(primary.port);
    proxy.faultOf = (index) => (index === 0 ? { cutAfterBytes } : {});
    cleanUps.push(() => proxy.close());
    return proxy;
  }

  async function scripted(...script: ScriptedAnswer[]): Promise<ScriptedNode> {
    const node = await ScriptedNode.start();
    node.script = script;
    cleanUps.push(() => node.close());
    return node;
  }

  for (const language of ['python3', 'go'] as const) {
    describe(`in ${language}`, () => {
      let recipe: Recipe;

      before(async function () {
        requires(this, language);
        recipe = await LANGUAGES[language](cluster.directory);
      });

      function connect(options: ClientOptions = { urls }): RecipeDriver {
        const driver = new RecipeDriver(recipe, options);
        cleanUps.push(() => driver.kill());
        return driver;
      }

      it('has a tour that prints the expected lines', async () => {
        const [program, ...args] = recipe.tour;
        const { stdout } = await promisify(execFile)(program, [...args, ...urls]);
        expect(stdout.trimEnd().split('\n')).to.deep.equal([
          'get: hello',
          'bytes: 89504e47',
          'counter: 2',
          'list: greeting 5',
          'list: logo 4',
          'list: visits 1',
          'batch: done and no logo',
          'rate limit: 1 of 5',
          'lock: held',
          'watch: visits deleted',
        ]);
      });

      it('keeps awkward keys and any bytes intact in get, list and watch', async () => {
        const db = connect();
        const prefix = `${language} +&ü/`;
        const pairs = [
          [`${prefix}../a?b#c%41`, EVERY_BYTE],
          [`${prefix}empty`, ''],
          [`${prefix}form`, hexOf('value=ä+b\u2028\n')],
        ] as const;
        for (const [key, hex] of pairs) await db.set(key, hex);

        for (const [key, hex] of pairs) expect(await db.call('get', key)).to.equal(hex);
        expect(await db.call('list', prefix)).to.deep.equal(pairs);
        const watch = db.watch(prefix);
        await eventually(() => watch.events.length > 0);
        const [[key]] = pairs;
        expect([await db.call('delete', key), await db.call('delete', key)]).to.deep.equal([true, false]);
        expect(await db.call('get', key)).to.equal(null);
        await eventually(() => changesOf(watch).length > pairs.length);
        expect(changesOf(watch)).to.deep.equal([...pairs, [key, null]]);
      });

      it('trusts a CA of its own, keeps its connection, and locks on a single node', async () => {
        const ca = new TestCa(cluster.directory, `${language}-ca`);
        const { certFile, keyFile } = ca.issue(language);
        const flags = { 'cert-file': certFile, 'key-file': keyFile, 'ack-default': 'step' };
        const node = await cluster.spawn(`${language}-tls`, flags);
        const db = connectClient(`https://127.0.0.1:${node.port}`, { ca: ca.certificate });
        await db.set('ready', '', { timeout: '60s' });
        const proxy = await TcpProxy.to(node.port);
        cleanUps.push(() => proxy.close());
        let connectionCount = 0;
        proxy.faultOf = () => {
          connectionCount += 1;
          return {};
        };
        const [program, ...args] = recipe.tour;
        const env = { ...process.env, EXAMPLE_CA_FILE: ca.certFile };
        const { stdout } = await promisify(execFile)(program, [...args, proxy.url.replace('http', 'https')], {
          env,
        });
        expect(stdout).to.contain('lock: held');
        expect(connectionCount, 'one for the watch, and one for the calls').to.equal(2);
      });

      it('gives a key a deadline', async () => {
        await connect().set(`${language}/session`, '00', 3_600_000);
        const { headers } = await primary.request('GET', `/get/${language}/session`);
        expect(Date.parse(String(headers['shiplog-expires'])) - Date.now()).to.be.closeTo(3_600_000, 300_000);
      });

      it('lists more keys than a page holds', async () => {
        const keys = Array.from({ length: 1_001 }, (_, index) => `${language}/page/${1_000 + index}`);
        await setInOneBatch(keys);
        const listed = await connect().call('list', `${language}/page/`);
        expect(listed).to.deep.equal(keys.map((key) => [key, hexOf('v')]));
      });

      describe('a call', () => {
        it('counts once if the answer to an increment is lost', async () => {
          const proxy = await cuttingProxy(0);
          expect(await connect({ urls: [proxy.url] }).call('incr', `${language}/once`)).to.equal(1);
          expect(proxy.connectionCount).to.be.above(1);
          expect(await primary.get(`${language}/once`)).to.equal('1');
        });

        it('repeats a write under one idempotency key, and gives the next write another', async () => {
          const failures = [
            problem(504, 'ack-timeout'),
            problem(503, 'no-primary'),
            problem(410, 'position-lost'),
          ];
          const node = await scripted(...failures, success('1'));
          const db = connect({ urls: [node.url], token: 'secret' });
          expect([await db.call('incr', 'a'), await db.call('incr', 'a')]).to.deep.equal([1, 1]);
          const keys = node.requests.map(({ headers }) => headers['idempotency-key']);
          expect(keys.map((key) => key === keys[0])).to.deep.equal([true, true, true, true, false]);
          expect(node.requests[0]!.headers.authorization).to.equal('Bearer secret');
        });

        it('reports an unknown outcome if a refusal follows an attempt that may have been executed', async () => {
          const node = await scripted(problem(504, 'outcome-unknown'), problem(401, 'token-required'));
          expect(await connect({ urls: [node.url] }).call('incr', 'a')).to.deep.equal({
            error: 'outcome-unknown',
          });
        });

        it('reports an unknown outcome if the node stays silent until the timeout', async () => {
          const db = connect({ urls: [(await scripted(silence)).url], timeoutMs: 1_000 });
          expect(await db.call('incr', 'a')).to.deep.equal({ error: 'outcome-unknown' });
        });

        it('reports the refusal if no earlier attempt can have been executed', async () => {
          const node = await scripted(problem(503, 'no-primary'), problem(403, 'prefix-required'));
          const db = connect({ urls: ['http://127.0.0.1:1', node.url] });
          expect(await db.call('incr', 'a')).to.deep.equal({ error: 'prefix-required' });
        });

        it("does not take a proxy's 404 for a missing key", async () => {
          const node = await scripted((response) => response.writeHead(404).end('<h1>Not Found</h1>'));
          expect(await connect({ urls: [node.url] }).call('get', 'a')).to.deep.equal({
            error: 'peer-protocol',
          });
        });

        it('does not return a value that was cut off', async () => {
          await primary.set(`${language}/long`, 'x'.repeat(5_000));
          const db = connect({ urls: [(await cuttingProxy(2_000)).url] });
          expect(await db.call('get', `${language}/long`)).to.equal(hexOf('x'.repeat(5_000)));
        });

        it('reads at the latest position that it has seen, until a failover loses that position', async () => {
          const writes = [success('OK', '1.abcd-10'), success('OK', '1.abcd-9')];
          const node = await scripted(...writes, problem(410, 'position-lost'), success(''));
          const db = connect({ urls: [node.url] });
          await db.set('a', '');
          await db.set('b', '');
          expect(await db.call('get', 'a')).to.deep.equal({ error: 'position-lost' });
          expect(await db.call('get', 'a')).to.equal('');
          expect(node.requests.slice(2).map(({ query }) => query['min'])).to.deep.equal([
            '1.abcd-10',
            undefined,
          ]);
        });
      });

      describe('a read', () => {
        const notInStep = problem(503, 'not-in-step');

        it("has its own level or the client's, and at each level the latest position", async () => {
          const node = await scripted(success('{"keys":[],"values":[]}', '1.abcd-4'));
          const db = connect({ urls: [node.url], read: '2s' });
          await db.set('a', '');
          for (const level of [{}, { read: 'any' }]) {
            await db.run({ call: 'entry', key: 'a', ...level });
            await db.run({ call: 'getMany', keys: ['a'], ...level });
            await db.run({ call: 'list', key: 'a', ...level });
          }
          db.watch('a', undefined, 'step');
          await eventually(() => node.requests.length > 7);
          expect(node.requests.slice(0, 8).map(({ query }) => [query['read'], query['min']])).to.deep.equal([
            [undefined, undefined],
            ...['2s', '2s', '2s', 'any', 'any', 'any', 'step'].map((level) => [level, '1.abcd-4']),
          ]);
        });

        it('of many keys is no write, so its outcome is never unknown', async () => {
          const node = await scripted(problem(504, 'timeout'), problem(401, 'token-required'));
          const outcome = await connect({ urls: [node.url] }).run({ call: 'getMany', keys: ['a'] });
          expect(outcome).to.deep.equal({ error: 'token-required' });
          expect(node.requests[0]!.headers).not.to.have.property('idempotency-key');
        });

        it("leaves a node that can't meet its bound, and returns once that node is healthy", async () => {
          const [first, second] = [await scripted(notInStep), await scripted(success('second'))];
          const db = connect({ urls: [first.url, second.url], read: '2s' });
          const isReadFrom = async (name: string): Promise<boolean> =>
            (await db.call('get', 'a')) === hexOf(name);
          for (let count = 0; count < 20; count += 1) expect(await isReadFrom('second')).to.equal(true);
          expect(first.requests.length, 'the first read, and a check now and then').to.be.below(10);

          first.script = [success('first')];
          await eventually(() => isReadFrom('first'));
          expect(await isReadFrom('first')).to.equal(true);
        });

        it('stays at the first URL when a slow read ends at another node', async () => {
          const held: ServerResponse[] = [];
          // The check of the first URL must not end before the slow read has chosen its node.
          const checks: ServerResponse[] = [];
          const first = await scripted(notInStep, (response) => checks.push(response), success('first'));
          const second = await scripted(
            success('second'),
            (response) => held.push(response),
            success('second'),
          );
          const db = connect({ urls: [first.url, second.url] });
          await db.call('get', 'a');
          const slow = db.call('get', 'a');
          await eventually(() => held.length > 0 && checks.length > 0);
          success('first')(checks[0]!);
          await eventually(async () => (await db.call('get', 'a')) === hexOf('first'));
          success('second')(held[0]!);
          await slow;
          expect(await db.call('get', 'a')).to.equal(hexOf('first'));
        });

        it('at the level any returns only to a first URL that is current', async () => {
          const first = await scripted(notInStep);
          const db = connect({ urls: [first.url, (await scripted(success(''))).url], read: 'any' });
          await db.call('get', 'a');
          await db.call('get', 'a');
          await eventually(() => first.requests.length > 1);
          expect(first.requests.map(({ query }) => query['read'])).to.deep.equal(['any', 'current']);
        });

        it('stays at the first URL if only writes have to go elsewhere', async () => {
          const first = await scripted(problem(307, 'not-primary'), success('first'));
          const db = connect({ urls: [first.url, (await scripted(success('second'))).url] });
          await db.set('a', '');
          expect(await db.call('get', 'a')).to.equal(hexOf('first'));
        });
      });

      describe('a watch', () => {
        const start = { position: '1.abcd-7' };

        for (const when of ['the first keys', 'a later batch']) {
          it(`tells each change once if the stream breaks within ${when}`, async () => {
            const prefix = `${language}/${when}/`;
            const keys = Array.from({ length: 100 }, (_, index) => `${prefix}${100 + index}`);
            const proxy = await cuttingProxy(2_000);
            if (when === 'the first keys') await setInOneBatch(keys);
            const watch = connect({ urls: [proxy.url] }).watch(prefix);
            await eventually(() => watch.events.length > 0);
            if (when === 'a later batch') await setInOneBatch(keys);
            await eventually(() => changesOf(watch).length >= keys.length);
            expect(changesOf(watch).map(([key]) => key)).to.deep.equal(keys);
            expect(proxy.connectionCount).to.be.above(1);
          });
        }

        const reasonsToLeave = {
          'falls silent': stream([start], { 'shiplog-heartbeat': '0.1' }),
          'warns that it is cut off': stream([start, { ...start, step: 'alone' }], {
            'shiplog-heartbeat': '999',
          }),
          "can't confirm that it is current": stream(
            [start, { status: 503, code: 'not-in-step', detail: '' }],
            {
              'shiplog-heartbeat': '999',
            },
          ),
          stops: stream([start, { status: 503, code: 'stopping', detail: '', position: '1.abcd-9' }]),
        };
        for (const [reason, answer] of Object.entries(reasonsToLeave)) {
          it(`resumes at the next node if its node ${reason}`, async () => {
            const [first, second] = [await scripted(answer), await scripted(stream([start]))];
            connect({ urls: [first.url, second.url] }).watch('a', '1.abcd-5');
            await eventually(() => second.requests.length > 0);
            expect(first.requests[0]!.query['after']).to.equal('1.abcd-5');
            expect(second.requests[0]!.query).to.deep.equal({
              prefix: 'a',
              bytes: 'base64',
              after: '1.abcd-7',
            });
          });
        }

        it('fails rather than skip changes', async () => {
          const lost = { status: 410, code: 'position-lost', detail: '', position: '1.abcd-9' };
          const watch = connect({ urls: [(await scripted(stream([start, lost]))).url] }).watch('a');
          expect(await watch.ended).to.deep.equal({ error: 'position-lost' });
          expect(watch.events).to.deep.equal([{ ...start, changes: [] }]);
        });
      });

      describe('a lock', () => {
        it('goes to a waiting client with a greater fence when the holder releases it', async () => {
          const [holder, waiter] = [connect(), connect()];
          const first = holder.lock(`${language}/turns`, 300_000);
          await eventually(() => first.events.length > 0);
          const second = waiter.lock(`${language}/turns`, 300_000);
          const impatient = waiter.lock(`${language}/turns`, 300_000, 300);
          expect(await impatient.ended).to.have.property('error');
          expect([...second.events, ...impatient.events]).to.deep.equal([]);

          await holder.release();
          expect(await first.ended).to.equal(null);
          await eventually(() => second.events.length > 0);
          expect(second.events[0]![1]).to.be.above(first.events[0]![1]);
        });

        it('is acquired and released if the first answer is lost', async () => {
          const db = connect({ urls: [(await cuttingProxy(0)).url] });
          const lock = db.lock(`${language}/replayed`, 300_000);
          await eventually(() => lock.events.length > 0);
          await db.release();
          expect(await lock.ended).to.equal(null);
          expect(await primary.get(`${language}/replayed`)).to.equal(undefined);
        });

        it("is lost when another client takes the key, and leaves that client's key alone", async () => {
          const lock = connect().lock(`${language}/stolen`, 3_000);
          await eventually(() => lock.events.length > 0);
          await primary.set(`${language}/stolen`, 'other');
          expect(await lock.ended).to.deep.equal({ error: 'lock-lost' });
          expect(await primary.get(`${language}/stolen`)).to.equal('other');
        });

        it('is lost when no renewal is answered', async () => {
          const node = await scripted((response) => {
            const { method, headers } = response.req;
            const isRenewal = method === 'PUT' && 'if-match' in headers;
            if (!isRenewal) success('OK')(response);
          });
          const lock = connect({ urls: [node.url] }).lock('a', 1_500);
          expect(await lock.ended).to.deep.equal({ error: 'lock-lost' });
        });

        it('is not granted without an ETag, which renewals and the release depend on', async () => {
          const lock = connect({ urls: [(await scripted((response) => response.end('OK'))).url] }).lock(
            'a',
            300_000,
          );
          expect(await lock.ended).to.deep.equal({ error: 'lock-lost' });
          expect(lock.events).to.deep.equal([]);
        });

        it('is not granted by a confirmation that comes after the ttl', async () => {
          const late: ScriptedAnswer = (response) => void pause(300).then(() => success('OK')(response));
          const node = await scripted(late, problem(412, 'precondition-failed'));
          const lock = connect({ urls: [node.url] }).lock('a', 200);
          await eventually(() => node.requests.length > 2);
          expect(lock.events).to.deep.equal([]);
        });
      });
    });
  }
});
