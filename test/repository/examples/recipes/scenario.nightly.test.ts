/** One scenario for all three clients: a payment service keeps idempotency records and rate limits. */
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../../../support/cluster.ts';
import { requires } from '../../../support/requires.ts';
import { TcpProxy } from '../../../support/tcp-proxy.ts';
import { JavaScriptDriver } from './javascript-driver.ts';
import {
  type ClientOptions,
  type Command,
  type Driver,
  LANGUAGES,
  RecipeDriver,
  hexOf,
} from './recipe-driver.ts';

const HOUR_MS = 3_600_000;
const FAILED = { error: 'precondition-failed' };

describe('a payment service', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  const cleanUps: (() => Promise<void>)[] = [];

  before(async () => {
    cluster = await TestCluster.create();
    [primary, replica] = await cluster.startPair();
  });
  afterEach(() => Promise.all(cleanUps.splice(0).map((cleanUp) => cleanUp())));
  after(() => cluster.dispose());

  async function hoursLeft(key: string): Promise<number | undefined> {
    const expires = (await primary.request('GET', `/get/${key}`)).headers['shiplog-expires'];
    return expires === undefined
      ? undefined
      : Math.round((Date.parse(String(expires)) - Date.now()) / HOUR_MS);
  }

  for (const language of ['python3', 'go', 'javascript'] as const) {
    describe(`in ${language}`, () => {
      let driverOf = (options: ClientOptions): Driver => new JavaScriptDriver(options);

      before(async function () {
        if (language === 'javascript') return;
        requires(this, language);
        const recipe = await LANGUAGES[language](cluster.directory);
        driverOf = (options) => new RecipeDriver(recipe, options);
      });

      function connect(options: Partial<ClientOptions> = {}): Driver {
        const driver = driverOf({ urls: [replica.url, primary.url], ...options });
        cleanUps.push(() => driver.kill());
        return driver;
      }

      async function positionOf(db: Driver, key: string): Promise<string> {
        return ((await db.run({ call: 'entry', key })) as { position: string }).position;
      }

      it('lets one of two servers claim a request, extend the claim, and store the response', async () => {
        const [key, paid] = [`${language}/request`, `${language}/paid`];
        const [db, rival] = [connect(), connect()];
        const claim = { call: 'setIf', key, hex: hexOf('running'), ttlMs: HOUR_MS, ifAbsent: true } as const;
        const claimed = (await db.run(claim)) as string;
        expect(await rival.run(claim)).to.deep.equal(FAILED);
        expect(await rival.run({ call: 'entry', key })).to.deep.equal({ hex: claim.hex, position: claimed });
        expect(await hoursLeft(key)).to.equal(1);

        expect(await db.run({ call: 'touch', key, ttlMs: 2 * HOUR_MS, ifPosition: claimed })).to.equal(true);
        expect(await hoursLeft(key)).to.equal(2);
        const extended = await positionOf(db, key);
        const finish = (ifPosition: string): Command => ({
          call: 'batch',
          operations: [
            { call: 'incr', key: paid },
            { call: 'setIf', key, hex: 'ff00', ttlMs: 24 * HOUR_MS, ifPosition },
          ],
        });
        expect(await db.run(finish(extended))).to.deep.equal([1, 'written']);
        expect(await db.run(finish(extended))).to.deep.equal({ ...FAILED, operation: 1 });
        expect(await hoursLeft(key)).to.equal(24);

        expect(await rival.run({ call: 'getMany', keys: [key, `${language}/none`, paid] })).to.deep.equal([
          { hex: 'ff00', position: await positionOf(db, key) },
          null,
          { hex: hexOf('1'), position: await positionOf(db, paid) },
        ]);
        expect(await rival.run({ call: 'getMany', keys: [] })).to.deep.equal([]);
      });

      it('changes a record only at the position that it has read', async () => {
        const key = `${language}/record`;
        const db = connect();
        const old = (await db.run({ call: 'setIf', key, hex: '01', ttlMs: HOUR_MS })) as string;
        await db.run({ call: 'setIf', key, hex: '', ttlMs: HOUR_MS, ifPosition: old });
        expect(await db.run({ call: 'setIf', key, hex: '03', ifPosition: old })).to.deep.equal(FAILED);
        expect(await db.run({ call: 'touch', key, ifPosition: old })).to.deep.equal(FAILED);
        expect(await db.run({ call: 'delete', key, ifPosition: old })).to.deep.equal(FAILED);
        expect(await db.run({ call: 'delete', key, ifPosition: '' })).to.have.property('error');

        expect(await db.run({ call: 'touch', key })).to.equal(true);
        expect(await hoursLeft(key)).to.equal(undefined);
        const position = await positionOf(db, key);
        expect(await db.run({ call: 'getMany', keys: [key] })).to.deep.equal([{ hex: '', position }]);
        expect(await db.run({ call: 'delete', key, ifPosition: position })).to.equal(true);
        expect(await db.run({ call: 'touch', key, ttlMs: HOUR_MS })).to.equal(false);
        expect(await db.run({ call: 'entry', key })).to.equal(null);
      });

      it('limits a rate, alone and in a batch', async () => {
        const [key, blocked] = [`${language}/attempts`, `${language}/blocked`];
        const db = connect();
        const attempt = { call: 'incr', key, windowMs: HOUR_MS, max: 2 } as const;
        const batch: Command = {
          call: 'batch',
          operations: [
            { call: 'check', key: blocked, ifAbsent: true },
            attempt,
            { call: 'touch', key: `${language}/none`, ttlMs: HOUR_MS },
            { call: 'delete', key: `${language}/none` },
          ],
        };
        expect(await db.run(attempt)).to.equal(1);
        expect(await db.run(batch)).to.deep.equal(['absent', 2, 'absent', 'absent']);
        const refusal = await db.run(attempt);
        expect(refusal).to.include({ error: 'limit-reached' });
        expect(refusal).to.have.property('retryAfterS').that.is.within(3_000, 3_600);
        expect(await db.run(batch)).to.include({ error: 'limit-reached', operation: 1 });
        expect(await primary.get(key)).to.equal('2');

        await primary.set(blocked, 'yes');
        expect(await db.run(batch)).to.deep.equal({ ...FAILED, operation: 0 });
      });

      it('claims and pays exactly once if the first answer is lost', async () => {
        const key = `${language}/retried`;
        const runWithLostAnswer = async (command: Command): Promise<unknown> => {
          const proxy = await TcpProxy.to(primary.port);
          cleanUps.push(() => proxy.close());
          proxy.faultOf = (index) => (index === 0 ? { cutAfterBytes: 0 } : {});
          const outcome = await connect({ urls: [proxy.url] }).run(command);
          expect(proxy.connectionCount).to.be.above(1);
          return outcome;
        };
        const claimed = await runWithLostAnswer({ call: 'setIf', key, hex: '01', ifAbsent: true });
        expect(claimed).to.equal(await positionOf(connect(), key));
        const operations = [
          { call: 'delete', key, ifPosition: claimed as string },
          { call: 'incr', key: `${key}/paid` },
        ] as const;
        expect(await runWithLostAnswer({ call: 'batch', operations })).to.deep.equal(['written', 1]);
        expect(await primary.get(`${key}/paid`)).to.equal('1');
      });

      for (const read of ['any', '2s', 'current', 'step']) {
        it(`reads its own writes at the level ${read}`, async () => {
          const key = `${language}/level/${read}`;
          const db = connect({ read });
          const entry = { hex: '01', position: await db.run({ call: 'setIf', key, hex: '01' }) };
          expect(await db.run({ call: 'entry', key })).to.deep.equal(entry);
          expect(await db.run({ call: 'getMany', keys: [key] })).to.deep.equal([entry]);
        });
      }

      it('does not go back in time at the level any, when only a replica with old data is left', async () => {
        const near = await cluster.start(`near-${language}`);
        const link = await TcpProxy.to(near.port);
        const distant = await cluster.start(`distant-${language}`, {
          follow: link.url,
          'read-replica': 'true',
        });
        await near.set('flag', 'on');
        await eventually(async () => (await distant.get('flag')) === 'on');
        // While it is frozen, the replica can't look for another way to the primary.
        distant.signal('SIGSTOP');
        await link.close();
        await near.set('flag', 'off');

        const db = connect({ urls: [near.url, distant.url], read: 'any', timeoutMs: 3_000 });
        expect(await db.run({ call: 'entry', key: 'flag' })).to.include({ hex: hexOf('off') });
        near.signal('SIGKILL');
        distant.signal('SIGCONT');
        expect((await distant.request('GET', '/get/flag?read=any')).status).to.equal(200);
        // The read fails, unless the write has still reached the replica.
        expect(await db.run({ call: 'entry', key: 'flag' })).not.to.include({ hex: hexOf('on') });
      });
    });
  }
});
