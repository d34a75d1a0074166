import { expect } from 'chai';
import { Command } from 'commander';
import { URLS_ARGUMENT, parseUrl, parseUrlList } from '../../../lib/cli/arguments/common-options.ts';
import { addStatusCommand } from '../../../lib/cli/commands/status.ts';
import { clientOf } from '../../../lib/cli/connection/node-client.ts';
import { PAUSE_MS } from '../../../lib/cli/connection/node-search.ts';
import type { ShiplogClient } from '../../../lib/client/admin/shiplog-client.ts';
import { TransportError } from '../../../lib/env/network/transport.ts';
import type { Timer } from '../../../lib/env/time/clock.ts';
import { RealClock } from '../../../lib/env/time/real-clock.ts';
import {
  type FakeNode,
  type FakeRoute,
  answerProblem,
  startFakeNode,
  tableRoute,
} from '../../client/admin/fake-node.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { freePort } from '../../support/free-port.ts';
import { type TestContext, createTestContext } from '../test-context.ts';

const PROBE = /\/(livez|primary|healthz|readyz)/;

/** Skips the pauses of a search, and counts only their time. No other timer ever fires. */
class SkippingClock extends RealClock {
  onPause = (): unknown => undefined;
  #nowMs = 0;

  override monotonicMs(): number {
    return this.#nowMs;
  }

  override setTimer(delayMs: number, callback: () => void): Timer {
    if (delayMs !== PAUSE_MS) return { cancel: () => {} };
    this.#nowMs += delayMs;
    this.onPause();
    return super.setTimer(0, callback);
  }
}

describe('a list of nodes', () => {
  let context: TestContext;
  let clock: SkippingClock;
  let nodes: FakeNode[];

  beforeEach(() => {
    context = createTestContext();
    clock = new SkippingClock();
    nodes = [];
  });
  afterEach(async () => {
    await context.environment.transport.close();
    await Promise.all(nodes.map((node) => node.close()));
  });

  it('has commas or lines between its URLs', () => {
    expect(parseUrlList('a:1, https://b:2/\nhttp://a:1\n')).to.equal('http://a:1,https://b:2');
    for (const text of ['', ',', 'a:1,ftp://b']) expect(() => parseUrlList(text)).to.throw('Expected a URL');
  });

  it('keeps https for a later entry without a scheme', () => {
    expect(parseUrlList('HTTPS://a:1,b:2 http://c:3,d:4')).to.equal(
      'https://a:1,https://b:2,http://c:3,https://d:4',
    );
    const [, , parseArgument] = URLS_ARGUMENT;
    expect(parseArgument('b:2', parseArgument('https://a:1'))).to.deep.equal(['https://a:1', 'https://b:2']);
  });

  it('is refused where a command acts on one node', () => {
    for (const text of ['a,b', 'http://a:1\nhttp://b:2']) expect(() => parseUrl(text)).to.throw('one node');
  });

  it('leads to the primary without waiting for a dead or frozen node', async () => {
    const [frozen, replica] = [await start(() => {}), await passing(['healthz', 'readyz'])];
    const client = clientAt(await dead(), frozen, replica, await passing(['primary']));
    await client.set('key', 'value');
    expect(await client.get('key')).to.include({ value: 'value' });
    expect([frozen, replica].flatMap(callsOf)).to.deep.equal([]);
  });

  it('reads from a healthy replica if there is no primary', async () => {
    const replica = await passing(['healthz'], tableRoute({ table: new Map([['key', 'value']]) }));
    expect(await clientAt(await dead(), await passing([]), replica).get('key')).to.include({
      value: 'value',
    });
  });

  it('holds a write until a replica has taken over', async () => {
    const checks = ['healthz', 'readyz'];
    const replica = await passing(checks);
    clock.onPause = () => checks.push('primary');
    await clientAt(await dead(), replica).incr('count');
    expect(replica.requests).to.deep.equal([
      'GET /livez',
      'GET /primary',
      'GET /primary',
      'POST /incr/count',
    ]);
  });

  it("reports a replica's refusal if none takes over", async () => {
    const replica = await passing([], (_request, response) => answerProblem(response, 503, 'no-primary'));
    const write = clientAt(await dead(), replica).incr('count');
    expect(await rejectionOf(write)).to.include({ code: 'no-primary' });
  });

  it('pauses failover without waiting for a primary', async () => {
    const replica = await passing(['healthz'], (_request, response) => response.end('{"unreached":["a"]}'));
    expect(await clientAt(await dead(), replica).pauseFailover()).to.deep.equal({ unreached: ['a'] });
    expect(clock.monotonicMs()).to.equal(0);
  });

  it('follows a redirect to a primary that is not listed', async () => {
    const primary = await passing(['primary']);
    const replica = await passing(['readyz'], (_request, response) =>
      response.writeHead(307, { location: primary.url }).end(),
    );
    await clientAt(await dead(), replica).incr('count');
    expect(callsOf(primary)).to.deep.equal(['POST /incr/count']);
  });

  describe('whose primary dies with a request', () => {
    let client: ShiplogClient;

    beforeEach(async () => {
      const ofFirst = ['primary'];
      const ofSecond: string[] = [];
      const first = await passing(ofFirst, (request) => {
        ofSecond.push(ofFirst.pop()!);
        request.socket.destroy();
      });
      client = clientAt(first, await passing(ofSecond, tableRoute({ table: new Map([['count', '1']]) })));
    });

    it('repeats a read on the successor', async () => {
      expect(await client.get('count')).to.include({ value: '1' });
    });

    it('does not repeat a write', async () => {
      expect(await rejectionOf(client.incr('count'))).to.include({ code: 'outcome-unknown' });
      expect(nodes.flatMap(callsOf)).to.deep.equal(['POST /incr/count']);
    });
  });

  it('names every node if none answers, and knows that nothing was written', async () => {
    const [first, second] = [await dead(), await dead()];
    const error = await rejectionOf(clientAt(first, second).incr('count'));
    expect(error).to.be.instanceOf(TransportError).and.include({ mayHaveArrived: false });
    expect(error.message).to.contain(first.url).and.contain(second.url);
  });

  it('shows all members and their versions in status', async () => {
    const member = await start(tableRoute({ name: 'new', status: { version: '2.1.0' } }));
    const listed = await start(tableRoute({ name: 'old', members: () => [member.url] }));
    const program = new Command();
    addStatusCommand(program, {
      ...context,
      variables: { SHIPLOG_URL: `${(await dead()).url}\n${listed.url}` },
    });
    await program.parseAsync(['status'], { from: 'user' });
    expect(context.said.stdout.match(/\S+$/gm)).to.deep.equal(['version', '-', '2.0.0', '2.1.0']);
    expect(context.said.stderr).to.contain('different versions: old 2.0.0, new 2.1.0');
  });

  async function start(route: FakeRoute): Promise<FakeNode> {
    nodes.push(await startFakeNode(route));
    return nodes.at(-1)!;
  }

  /** Starts a node that is alive, and passes only these of the other health checks. */
  function passing(checks: readonly string[], route = tableRoute()): Promise<FakeNode> {
    return start((request, response, body) => {
      const check = PROBE.exec(request.url!)?.[1];
      if (check === undefined) route(request, response, body);
      else response.writeHead(['livez', ...checks].includes(check) ? 200 : 503).end();
    });
  }

  function clientAt(...listed: readonly { readonly url: string }[]): ShiplogClient {
    const environment = { ...context.environment, clock };
    return clientOf({ ...context, environment }, listed.map(({ url }) => url).join());
  }
});

async function dead(): Promise<{ readonly url: string }> {
  return { url: `http://127.0.0.1:${await freePort()}` };
}

function callsOf({ requests }: FakeNode): readonly string[] {
  return requests.filter((request) => !PROBE.test(request));
}
