import { expect } from 'chai';
import { type SinonFakeTimers, useFakeTimers } from 'sinon';
import { Client, type ConnectOptions } from '../../../lib/client/index.ts';
import { Nodes } from '../../../lib/client/nodes.ts';
import { type Fetch, problem, silent, success } from '../fake-fetch.ts';

type Host = 'a' | 'b' | 'c';

const READ_INTERVAL_MS = 100;

const healthy: Fetch = async (url) => success(isProbe(url) ? '{}' : 'value');
const dead: Fetch = () => Promise.reject(new TypeError('fetch failed'));
const cutOff: Fetch = async (url, init) =>
  new Headers(init.headers).get('shiplog-read') === 'current'
    ? problem(503, 'not-in-step')
    : healthy(url, init);
const alone: Fetch = async (url, init) => {
  const response = await healthy(url, init);
  response.headers.set('shiplog-step', 'alone');
  return response;
};
const lacksPosition: Fetch = (url, init) =>
  (new Headers(init.headers).has('shiplog-min-position') ? silent : healthy)(url, init);
const placeholder: Fetch = async () => new Response('<h1>Back soon</h1>');

function isProbe(url: string): boolean {
  return url.includes('/mget');
}

function delayedBy(ms: () => number): Fetch {
  return async (url, init) => {
    if (isProbe(url)) await new Promise((resolve) => setTimeout(resolve, ms()));
    return healthy(url, init);
  };
}

describe("the client's choice of a node for reads", () => {
  let clock: SinonFakeTimers;
  let hosts: Record<Host, Fetch>;
  let asked: string[];
  let probeCount: number;
  let nodes: Nodes;
  let db: Client;

  beforeEach(() => {
    clock = useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    hosts = { a: healthy, b: healthy, c: healthy };
    probeCount = 0;
  });
  afterEach(() => clock.restore());

  function start(options: ConnectOptions = {}): void {
    const fetch: Fetch = (url, init) => {
      const host = new URL(url).host as Host;
      if (isProbe(url)) probeCount += 1;
      else if (init.method === 'GET') asked.push(host);
      return hosts[host](url, init);
    };
    nodes = new Nodes(['http://a', 'http://b', 'http://c'], { ...options, fetch });
    db = new Client(nodes);
  }

  /** Reads ten times a second, and returns the hosts of all attempts. */
  async function readFor(ms: number): Promise<string> {
    asked = [];
    for (let passedMs = 0; passedMs < ms; passedMs += READ_INTERVAL_MS) {
      void db.get('key');
      await new Promise(setImmediate);
      await clock.tickAsync(READ_INTERVAL_MS);
    }
    return asked.join('');
  }

  async function failOnce(...failing: readonly Host[]): Promise<void> {
    for (const host of failing) hosts[host] = dead;
    await readFor(READ_INTERVAL_MS);
    for (const host of failing) hosts[host] = healthy;
  }

  describe('by default', () => {
    beforeEach(() => start());

    it('is the first URL, and costs no probe', async () => {
      expect(await readFor(5_000)).to.match(/^a+$/);
      expect(probeCount).to.equal(0);
    });

    it('returns to the first URL once that has been healthy for two seconds', async () => {
      await failOnce('a');
      expect(await readFor(5_000)).to.match(/^b{20,31}a+$/);
    });

    it('returns to the second URL while the first is still away', async () => {
      await failOnce('a', 'b');
      hosts.a = dead;
      expect(await readFor(5_000)).to.match(/^c+b+$/);
    });

    for (const [state, fetch] of Object.entries({
      dead,
      silent,
      cutOff,
      alone,
      lacksPosition,
      placeholder,
    })) {
      it(`sends no read to a first node in the state ${state}, and one probe a second`, async () => {
        await failOnce('a');
        hosts.a = fetch;
        expect(await readFor(10_000)).to.match(/^b+$/);
        expect(probeCount).to.be.within(9, 11);
      });
    }

    it('does not return to a node that fails every other probe', async () => {
      await failOnce('a');
      hosts.a = (url, init) => (probeCount % 2 === 0 ? dead : healthy)(url, init);
      expect(await readFor(20_000)).to.match(/^b+$/);
    });

    it('tries a node ever more rarely that passes probes but fails reads', async () => {
      hosts.a = async (url, init) => (isProbe(url) ? healthy(url, init) : problem(503, 'overloaded'));
      expect((await readFor(60_000)).replaceAll('b', '')).to.equal('aaaaa');
    });

    it('returns to a primary that was alone, also while writes go to another node', async () => {
      hosts.a = (url, init) => (init.method === 'GET' ? alone : dead)(url, init);
      await readFor(READ_INTERVAL_MS);
      await db.set('key', 'value');
      expect(await readFor(READ_INTERVAL_MS)).to.equal('b');
      hosts.a = (url, init) => (init.method === 'HEAD' ? dead : healthy)(url, init);
      for (let second = 0; second < 4; second += 1) {
        await readFor(1_000);
        await db.set('key', 'value');
      }
      expect(await readFor(READ_INTERVAL_MS)).to.equal('a');
    });

    it("stays with the primary for a minute after a gateway's fill", async () => {
      hosts.a = hosts.c = dead;
      await db.set('key', 'value');
      hosts.a = healthy;
      nodes.readAtWriter();
      expect(await readFor(59_000)).to.match(/^b+$/);
      expect(await readFor(5_000)).to.match(/^b+a+$/);
    });

    it('leaves no timer behind', async () => {
      await failOnce('a');
      hosts.a = silent;
      await readFor(1_500);
      await clock.tickAsync(1_000);
      expect(clock.countTimers()).to.equal(0);
    });
  });

  describe('with readFrom all', () => {
    beforeEach(() => start({ readFrom: 'all' }));

    it('takes the nodes in turn, and leaves out one that has failed until it is back', async () => {
      await readFor(READ_INTERVAL_MS);
      expect(await readFor(3_000)).to.equal('abc'.repeat(10));
      hosts.b = dead;
      expect(await readFor(3_000)).to.match(/^[ac]*b[ac]+$/);
      hosts.b = healthy;
      await readFor(4_000);
      expect((await readFor(3_000)).split('').sort().join('')).to.match(/^a{10}b{10}c{10}$/);
    });

    it('leaves out a node that gets cut off, although it would answer at the level any', async () => {
      start({ readFrom: 'all', read: 'any' });
      await readFor(1_000);
      hosts.c = cutOff;
      await readFor(3_000);
      expect(await readFor(3_000)).to.match(/^[ab]+$/);
    });

    it('still reads while no node is healthy', async () => {
      hosts = { a: dead, b: cutOff, c: cutOff };
      expect(await readFor(3_000)).to.match(/^ab+$/);
    });
  });

  describe('with readFrom nearest', () => {
    beforeEach(() => start({ readFrom: 'nearest' }));

    it('is the node with the shortest round trip, and the next nearest while that is away', async () => {
      hosts = { a: delayedBy(() => 60), b: delayedBy(() => 30), c: healthy };
      expect(await readFor(2_000)).to.match(/^ac+$/);
      await failOnce('c');
      expect(await readFor(6_000)).to.match(/^b+c+$/);
    });

    it('does not move between nodes that are about as near', async () => {
      hosts = { a: delayedBy(() => 30), b: delayedBy(() => (performance.now() < 3_000 ? 32 : 28)), c: dead };
      expect(await readFor(20_000)).to.match(/^a+$/);
    });
  });
});
