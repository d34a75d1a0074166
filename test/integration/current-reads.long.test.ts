import { readFile, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect } from 'chai';
import { connect } from '../../lib/client/index.ts';
import { type Replica, openReplica } from '../../lib/embedded/open-replica.ts';
import { shiplog } from '../cli/shiplog-process.ts';
import { rejectionOf } from '../env/rejection.ts';
import { type NodeProcess, TestCluster, eventually, pause } from '../support/cluster.ts';

describe('plain reads of real nodes', () => {
  let cluster: TestCluster;

  describe('after the primary has died without an arbiter', () => {
    let replica: NodeProcess;
    let lenient: NodeProcess;
    let embedded: Replica;
    let lenientEmbedded: Replica;
    let eventsOfEarlierWatch: Promise<string>;

    before(async () => {
      cluster = await TestCluster.create();
      const primary = await cluster.start('primary');
      const follow = primary.url;
      replica = await cluster.start('replica', { follow });
      lenient = await cluster.start('lenient', { follow, 'read-default': 'any' });
      embedded = await openReplica({ follow, dataDir: join(cluster.directory, 'one') });
      lenientEmbedded = await openReplica({
        follow,
        dataDir: join(cluster.directory, 'other'),
        readDefault: 'any',
      });
      await primary.set('price', '10', 'all');
      const watch = await fetch(`${replica.url}/watch`, { headers: { accept: 'text/event-stream' } });
      eventsOfEarlierWatch = watch.text().catch(String);
      await primary.kill();
      await eventually(async () => (await replica.request('GET', '/get/price')).status === 503);
    });
    after(async () => {
      await Promise.all([embedded?.close(), lenientEmbedded?.close()]);
      await cluster.dispose();
    });

    for (const target of [
      '/get/price?',
      '/get/missing?',
      '/mget?',
      '/keys?',
      '/keys?count=true&',
      '/export?',
      '/snapshot?',
      '/usage?',
      '/history/price?',
      '/collection/price?',
      '/queues?',
      '/watch?initial=true&',
    ]) {
      it(`fail at ${target}, but not with read=any or a wide bound`, async () => {
        const read = (query: string) =>
          target === '/mget?'
            ? replica.request('POST', target + query, { body: '{"keys":["price"]}' })
            : replica.request('GET', target + query);
        const refused = await read('wait=100ms');
        expect(refused.status).to.equal(503);
        expect(refused.body).to.match(/bin\/promote.*read=any/);
        expect((await read('wait=100ms&read=1s')).status).to.equal(503);
        for (const level of ['any', '1h']) {
          const { status, headers } = await read(`wait=100ms&read=${level}`);
          expect(status, level).to.equal(/missing|collection/.test(target) ? 404 : 200);
          expect(headers['shiplog-step']).to.equal('behind');
        }
      });
    }

    it('end a watch with the cause, and refuse the next one, but not with read=any', async () => {
      expect(await eventsOfEarlierWatch).to.match(/event: problem\ndata: .*not-in-step.*\n\n$/);
      expect((await replica.request('GET', '/watch?wait=100ms')).status).to.equal(503);
      const watched = await replica.request('GET', '/watch?wait=100ms&read=any');
      expect([watched.status, watched.body.includes('"step":"behind"')]).to.deep.equal([200, true]);
    });

    it('leave the facts of the node available', async () => {
      const facts = await replica.request('POST', '/mget?facts=true', { body: '{"keys":[]}' });
      expect(facts.status).to.equal(200);
    });

    it('get old data from a node with readDefault any, unless they ask for current data', async () => {
      expect(await lenient.get('price')).to.equal('10');
      expect((await lenient.request('GET', '/get/price?read=current&wait=100ms')).status).to.equal(503);
    });

    it('fail in the client, but not with allowStale', async () => {
      const refusal = await rejectionOf(connect(replica.url, { timeout: '3s' }).get('price'));
      expect(refusal).to.include({ code: 'not-in-step' });
      expect(await connect(replica.url, { allowStale: true }).get('price')).to.equal('10');
    });

    it('fail in an embedded replica, but not with readDefault any', async () => {
      expect(await rejectionOf(embedded.get('price', { timeout: '3s' })))
        .to.have.property('code')
        .oneOf(['not-in-step', 'timeout']);
      expect(await lenientEmbedded.get('price')).to.equal('10');
    });

    for (const line of ['get price', 'keys', 'du', 'history price', 'export FILE', 'snapshot save FILE']) {
      it(`end shiplog ${line} with code 75, but not with --allow-stale`, async () => {
        const name = `saved-by-${line.split(' ')[0]}`;
        const words = [
          ...line.replace('FILE', join(cluster.directory, name)).split(' '),
          '--url',
          replica.url,
        ];
        const refused = await shiplog(words);
        expect([refused.code, refused.stdout]).to.deep.equal([75, '']);
        expect(refused.stderr).to.include('--allow-stale');
        expect((await readdir(cluster.directory)).filter((each) => each.includes(name))).to.deep.equal([]);
        const accepted = await shiplog([...words, '--allow-stale']);
        expect(accepted.code, accepted.stderr).to.equal(0);
        expect(accepted.stderr).to.include('may be behind');
      });
    }
  });

  describe('that make a backup of a primary without an arbiter', () => {
    let primary: NodeProcess;
    let replica: NodeProcess;

    beforeEach(async () => {
      cluster = await TestCluster.create();
      primary = await cluster.start('primary');
      replica = await cluster.start('replica', { follow: primary.url });
      await primary.set('price', '10', 'all');
      await eventually(async () => (await replica.request('GET', '/readyz?step=true')).status === 200);
    });
    afterEach(() => cluster.dispose());

    async function untilAlone(): Promise<void> {
      await eventually(
        async () => (await primary.request('GET', '/get/price')).headers['shiplog-step'] === 'alone',
      );
    }

    function backUp(...flags: readonly string[]) {
      return Promise.all(
        [['export'], ['snapshot', 'save']].map((words) =>
          shiplog([
            ...words,
            join(cluster.directory, `saved-by-${words[0]}`),
            '--url',
            primary.url,
            ...flags,
          ]),
        ),
      );
    }

    it('fail if the replica may have been promoted, but not with --allow-stale', async () => {
      await replica.kill();
      await untilAlone();
      expect((await primary.request('GET', '/snapshot?wait=100ms')).status).to.equal(503);
      for (const { code, stderr } of await backUp()) expect(code, stderr).to.equal(75);
      expect((await readdir(cluster.directory)).join()).to.not.include('saved-by');
      for (const { code, stderr } of await backUp('--allow-stale')) {
        expect(code, stderr).to.equal(0);
        expect(stderr).to.include('may be behind');
      }
    });

    it('go on without a warning if the replica was stopped cleanly', async () => {
      await replica.stop();
      await untilAlone();
      for (const { code, stderr } of await backUp()) {
        expect(code, stderr).to.equal(0);
        expect(stderr).to.not.include('may be behind');
      }
    });
  });

  describe('beside a writer', () => {
    let primary: NodeProcess;
    let replica: NodeProcess;

    beforeEach(async () => {
      cluster = await TestCluster.create();
      [primary, replica] = await cluster.startPair(arbiterOf(cluster));
      await eventually(async () => (await replica.status()).failover!.isPossible);
    });
    afterEach(() => cluster.dispose());

    /** Counts up, and expects that each read shows the last acknowledged number. */
    async function readDuring(readers: readonly NodeProcess[], event: () => Promise<unknown>): Promise<void> {
      const writer = connect([primary.url, replica.url]);
      await writer.set('count', '0');
      let acknowledged = 0;
      let isOver = false;
      const write = async (): Promise<void> => {
        while (!isOver) {
          await writer.set('count', String(acknowledged + 1));
          acknowledged += 1;
          await pause(5);
        }
      };
      const read = async (node: NodeProcess): Promise<void> => {
        while (!isOver) {
          const expected = acknowledged;
          const { status, body } = await node.request('GET', '/get/count');
          expect(status, body).to.equal(200);
          expect(Number(body)).to.be.at.least(expected);
          await pause(2);
        }
      };
      const happen = async (): Promise<void> => {
        await event();
        const after = acknowledged;
        await eventually(() => acknowledged > after + 20);
      };
      await Promise.all([write(), ...readers.map(read), happen().finally(() => (isOver = true))]);
    }

    it('all succeed in a switchover, on a chained replica too', async () => {
      const chained = await cluster.start('chained', { follow: replica.url, ...arbiterOf(cluster) });
      await readDuring([primary, replica, chained], async () =>
        expect(await replica.promote()).to.equal(true),
      );
    });

    it('give a backup of a chained replica the last acknowledged write', async () => {
      const chained = await cluster.start('chained', { follow: replica.url, ...arbiterOf(cluster) });
      for (const value of ['first-value', 'second-value']) {
        await primary.set('price', value);
        const file = join(cluster.directory, value);
        const { code, stderr } = await shiplog(['snapshot', 'save', chained.url, file]);
        expect(code, stderr).to.equal(0);
        expect((await readFile(file)).includes(value)).to.equal(true);
      }
    });

    it('all succeed on the replica when the primary is killed', async () => {
      await readDuring([replica], () => primary.kill());
    });

    it('all succeed on the primary when the replica is killed', async () => {
      await readDuring([primary], () => replica.kill());
    });
  });
});

function arbiterOf({ directory }: TestCluster): { readonly arbiter: string } {
  return { arbiter: pathToFileURL(join(directory, 'arbiter')).href };
}
