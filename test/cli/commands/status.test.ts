import { expect } from 'chai';
import { Command } from 'commander';
import { PassThrough } from 'node:stream';
import { sparkline } from '../../../lib/cli/terminal/sparkline.ts';
import { addStatusCommand } from '../../../lib/cli/commands/status.ts';
import { Screen, Terminal } from '../../../lib/cli/terminal/terminal.ts';
import { triedCheck } from '../../../lib/protocol/check-document.ts';
import { type FakeNode, type FakeRoute, startFakeNode, tableRoute } from '../../client/admin/fake-node.ts';
import { failoverStatus } from '../../support/failover-status.ts';
import { shiplog, spawnShiplog } from '../shiplog-process.ts';
import { type TestContext, createTestContext, until } from '../test-context.ts';

const FOLLOWING = { role: 'replica', state: 'following' };
const upstream = (lagMs: number | null) => ({
  url: 'http://p:1',
  connected: lagMs !== null,
  lagOperations: 3,
  lagMs,
  lastError: null,
});

describe('status', () => {
  let nodes: FakeNode[];
  let context: TestContext;
  beforeEach(() => {
    nodes = [];
    context = createTestContext();
  });
  afterEach(async () => {
    await context.environment.transport.close();
    await Promise.all(nodes.map((node) => node.close()));
  });

  async function start(route: FakeRoute): Promise<string> {
    const node = await startFakeNode(route);
    nodes.push(node);
    return node.url;
  }

  async function silentUrl(): Promise<string> {
    const url = await start(tableRoute());
    await nodes.pop()!.close();
    return url;
  }

  async function run(...args: readonly string[]): Promise<void> {
    const program = new Command('shiplog').exitOverride();
    addStatusCommand(program, context);
    await program.parseAsync(['status', ...args], { from: 'user' });
  }

  const rows = (): string[][] =>
    context.said.stdout
      .trimEnd()
      .split('\n')
      .map((line) => line.split('\t'));

  it('shows the other nodes while one is frozen, and adds its row when it answers', async () => {
    const thaw = Promise.withResolvers<void>();
    const replica = tableRoute({ name: 'slow', status: FOLLOWING });
    const slow = await start((...exchange) => void thaw.promise.then(() => replica(...exchange)));
    const running = run(await start(tableRoute({ name: 'p', members: () => [slow] })));
    await until(() => context.said.stderr.includes(slow));
    expect(context.said.stderr).to.include(`member-0 (${slow}) has not answered yet\n`);
    expect(rows().map(([name]) => name)).to.deep.equal(['node', 'p']);
    thaw.resolve();
    await running;
    expect(rows().map(([name]) => name)).to.deep.equal(['node', 'p', 'slow']);
    expect(context.exitCode).to.equal(undefined);
  });

  it('says that the default node is frozen, and keeps --json one document', async () => {
    const thaw = Promise.withResolvers<void>();
    const slow = await start((...exchange) => void thaw.promise.then(() => tableRoute()(...exchange)));
    context = createTestContext({ SHIPLOG_URL: slow });
    const running = run('--json');
    await until(() => context.said.stderr.includes(`${slow} has not answered yet`));
    thaw.resolve();
    await running;
    expect(JSON.parse(context.said.stdout)).to.have.lengthOf(1);
  });

  it('shows the epoch, and the role that counts', async () => {
    await run(
      await start(tableRoute({ name: 'a', status: { epoch: { number: 12, id: `beef${'0'.repeat(28)}` } } })),
      await start(
        tableRoute({
          name: 'b',
          status: { state: 'fenced', fence: { kind: 'superseded', reason: 'a holds epoch 12' } },
        }),
      ),
      await start(tableRoute({ name: 'c', status: { ...FOLLOWING, epoch: null } })),
    );
    expect(rows().map((row) => row.slice(0, 4))).to.deep.equal([
      ['node', 'role', 'state', 'epoch'],
      ['a', 'primary', 'primary', '12.beef'],
      ['b', 'former primary', 'fenced', '1.c04d'],
      ['c', 'replica', 'following', '-'],
    ]);
    expect(context.said.stderr).to.equal('b is out of service (superseded): a holds epoch 12\n');
  });

  describe('with an arbiter', () => {
    const DOWN = { kind: 'arbiter-down', reason: 'the arbiter refuses connections' } as const;
    const PAUSED = { kind: 'paused', reason: 'an operator has paused it' } as const;
    const primary = (failover: object, more = {}): Promise<string> => {
      const members = ['p', 'r', 'late'].map((name) => ({ nodeId: name, name, url: name, isSettled: true }));
      const followers = [{ nodeId: 'late', name: 'late', connected: true, neverTakesOver: true }];
      return start(tableRoute({ name: 'p', status: { members, followers, failover, ...more } }));
    };
    const replica = (failover: object | undefined, more = {}): Promise<string> =>
      start(tableRoute({ name: 'r', status: { ...FOLLOWING, failover, ...more } }));

    it('says that a failover could happen, and which nodes have every write', async () => {
      const checks = [triedCheck('failover', undefined)];
      await run(await primary(failoverStatus(), { checks }), await replica(failoverStatus(), { checks }));
      expect(context.said.stderr).to.equal(
        'the checks of late are unknown: that node did not respond, or was not queried\n' +
          '✓ automatic failover is ready: every acknowledged write is on p, r; the arbiter is etcd://arbiter/shop\n',
      );
    });

    it('names each obstacle once, also one that only a replica sees', async () => {
      await run(await primary(failoverStatus(PAUSED)), await replica(failoverStatus(PAUSED, DOWN)));
      expect(context.said.stderr.trimEnd().split('\n')).to.deep.equal([
        'automatic failover is not possible now: an operator has paused it',
        'automatic failover is not possible, according to r: the arbiter refuses connections',
      ]);
    });

    it('takes a node that reports nothing about failover', async () => {
      await run(await primary(failoverStatus(DOWN)), await replica(undefined));
      expect(context.said.stderr).to.equal(
        'automatic failover is not possible now: the arbiter refuses connections\n',
      );
    });

    it('advises a promotion only if no replica will take over', async () => {
      await run(await replica(failoverStatus()));
      expect(context.said.stderr).to.include('a replica takes over').and.not.include('promote');
      await run(await replica(failoverStatus(DOWN)));
      expect(context.said.stderr).to.include('promote a replica');
    });
  });

  it('says which replicas are in step, and where a primary may have been replaced', async () => {
    const primary = await start(tableRoute({ name: 'p', status: { inStep: false, doubt: 'alone' } }));
    await run(
      primary,
      await start(tableRoute({ name: 'q', status: { ...FOLLOWING, upstream: upstream(2), inStep: true } })),
      await start(tableRoute({ name: 'r', status: { ...FOLLOWING, upstream: upstream(2), inStep: false } })),
    );
    expect(rows().map((row) => row[6])).to.deep.equal(['lag', '-', 'in step', '3 ops, 2 ms']);
    expect(context.said.stderr).to.match(/^p has no contact with any other member: /);
  });

  it('reports what needs an operator: diverged nodes, open votes, salvage files', async () => {
    const promise = {
      epoch: { number: 3, id: `beef${'0'.repeat(28)}` },
      targetNodeId: 't',
      targetUrl: 'http://t:1',
    };
    const diverged = await start(
      tableRoute({
        name: 'd',
        status: {
          role: 'replica',
          state: 'diverged',
          fence: { kind: 'diverged', reason: 'beyond the fork' },
        },
      }),
    );
    const keeper = await start(tableRoute({ name: 's', status: { salvage: ['1.c04d-9.ndjson'] } }));
    await run(
      diverged,
      await start(tableRoute({ name: 'q', status: { role: 'replica', state: 'promised', promise } })),
      keeper,
    );
    expect(context.said.stderr.split('\n')).to.deep.equal([
      'd is out of service (diverged): beyond the fork',
      `  to move these operations to a salvage file and resume replication: shiplog rejoin ${diverged}`,
      'q has voted for the promotion to epoch 3.beef of http://t:1; if that promotion was interrupted, run: ' +
        'bin/promote http://t:1',
      's has salvage files with writes that a failover left behind: 1.c04d-9.ndjson; to inspect them, run ' +
        `on its machine: shiplog salvage show --data-dir /somewhere/data --url ${keeper}`,
      '',
    ]);
  });

  it('reports members that count for no ack yet, and the absent members that cause it', async () => {
    const member = (name: string, isSettled: boolean) => ({
      nodeId: name,
      name,
      url: `http://${name}:1`,
      isSettled,
    });
    const follower = (name: string, connected: boolean) => ({
      nodeId: name,
      name,
      connected,
      lagOperations: 0,
    });
    const members = [member('p', false), member('old', true), member('new', false)];
    // Two nodes: of one, the members would be asked, too.
    const primary = await start(
      tableRoute({
        name: 'p',
        status: { members, followers: [follower('new', true), follower('old', false)] },
      }),
    );
    await run(primary, await start(tableRoute({ status: FOLLOWING })));
    expect(context.said.stderr).to.equal(
      'not yet counted towards ack levels: new; every replica must first receive the new member list; not connected: ' +
        `old (if it is gone for good: shiplog forget old --url ${primary})\n`,
    );
  });

  it('says which members can not be told apart by their addresses', async () => {
    const members = [
      ['a', 'http://localhost:1'],
      ['b', 'http://localhost:1'],
      ['c', 'http://c:1'],
      ['c', 'http://c:1'],
    ].map(([name, url], index) => ({ nodeId: String(index), name, url, isSettled: true }));
    await run(await start(tableRoute({ name: 'a', status: { members } })));
    expect(context.said.stderr)
      .to.match(/^a and b advertise the same URL, http:\/\/localhost:1: set advertise /m)
      .and.not.match(/^c /m);
  });

  it('does not warn of settled members, and ignores the view of a replica', async () => {
    const members = (isSettled: boolean) =>
      ['p', 'r'].map((name) => ({ nodeId: name, name, url: `http://${name}:1`, isSettled }));
    await run(
      await start(tableRoute({ name: 'p', status: { members: members(true) } })),
      await start(tableRoute({ name: 'r', status: { ...FOLLOWING, members: members(false) } })),
    );
    expect(context.said.stderr).to.equal('');
  });

  it('reports why a replica stores nothing from its upstream', async () => {
    const primary = await start(tableRoute({ name: 'p', status: { url: 'http://p:1' } }));
    await run(
      primary,
      await start(
        tableRoute({
          name: 'r',
          status: { ...FOLLOWING, upstream: { ...upstream(0), lastError: 'no space is left' } },
        }),
      ),
    );
    expect(context.said.stderr).to.equal('r stores nothing from http://p:1: no space is left\n');
  });

  it('reports a node that follows a replica, and so is not a member', async () => {
    const members = [{ nodeId: 'm', name: 'm', url: 'http://m:1', isSettled: true }];
    const primary = await start(
      tableRoute({
        name: 'p',
        status: {
          url: 'http://p:1',
          members,
          followers: [{ nodeId: 'm', name: 'm', connected: true, lagOperations: 0 }],
        },
      }),
    );
    const follower = async (name: string, url: string): Promise<string> =>
      start(tableRoute({ name, status: { ...FOLLOWING, nodeId: name, upstream: { ...upstream(0), url } } }));
    await run(
      primary,
      await follower('m', 'http://p:1'),
      await follower('new', 'http://p:1'),
      await follower('far', 'http://m:1'),
    );
    expect(context.said.stderr).to.equal(
      "far follows a replica, http://m:1: it does not count towards ack levels, and can't be promoted; " +
        'to change that, start it with --follow http://p:1\n',
    );
  });

  it('shows a read replica, and warns if the primary has no other member', async () => {
    const own = { nodeId: 'p', name: 'p', url: 'http://p:1', isSettled: true };
    const second = { nodeId: 'm', name: 'm', url: 'http://m:1', isSettled: true };
    const followers = [{ nodeId: 'far', name: 'far', connected: true, readReplica: true }];
    const primaryOf = (...members: object[]): Promise<string> =>
      start(tableRoute({ name: 'p', status: { nodeId: 'p', members, followers } }));
    const status = { ...FOLLOWING, nodeId: 'far', readReplica: true, upstream: upstream(0) };
    const far = await start(tableRoute({ name: 'far', status }));

    await run(await primaryOf(own, second), far);
    expect(rows().find(([name]) => name === 'far')![1]).to.equal('read-replica');
    expect(context.said.stderr).to.equal('');
    await run(await primaryOf(own), far);
    expect(context.said.stderr).to.include(
      'p has only read replicas (far), so no write waits for a second copy',
    );
  });

  it('quotes the arguments of the commands that it suggests', async () => {
    const status = { salvage: ['left.jsonl'], dataDirectory: '/Application Support/$shop' };
    await run(await start(tableRoute({ name: 'p', status })));
    expect(context.said.stderr).to.include("salvage show --data-dir '/Application Support/$shop' --url http");
  });

  it('says that two nodes act as the primary', async () => {
    await run(
      await start(tableRoute({ name: 'a' })),
      await start(tableRoute({ name: 'b', status: { epoch: { number: 2, id: `beef${'0'.repeat(28)}` } } })),
    );
    expect(context.said.stderr).to.include('2 nodes act as the primary: a (epoch 1.c04d), b (epoch 2.beef)');
  });

  it('names a member that does not answer, and what the primary knows of it', async () => {
    const silent = await silentUrl();
    const followers = [{ nodeId: 'member-0', name: 'member-0', connected: false, lagOperations: 17 }];
    context = createTestContext({
      SHIPLOG_URL: await start(tableRoute({ name: 'p', members: () => [silent], status: { followers } })),
    });
    await run();
    expect(rows()[2]).to.deep.equal([
      'member-0',
      '-',
      'no answer',
      '-',
      '-',
      '-',
      '17 ops',
      '-',
      '-',
      silent,
      '-',
    ]);
    expect(context.exitCode).to.equal(4);
  });

  it('does not report a node as unreachable when the token file is missing', async () => {
    const { code, stderr } = await shiplog(['status', await start(tableRoute()), '--token-file', '/none']);
    expect(code).to.equal(78);
    expect(stderr).to.include('/none');
  });

  it('shows all members for one URL, and only the named nodes for several URLs', async () => {
    const silent = await silentUrl();
    const url = await start(tableRoute({ name: 'p', members: () => [silent] }));
    const other = await start(tableRoute({ name: 'o' }));
    for (const [args, names] of [
      [[url], ['p', 'member-0']],
      [
        ['--url', url],
        ['p', 'member-0'],
      ],
      [
        [url, other],
        ['p', 'o'],
      ],
    ] as const) {
      context = createTestContext();
      await run(...args);
      expect(
        rows()
          .slice(1)
          .map(([name]) => name),
      ).to.deep.equal(names);
    }
  });

  it('does not suggest a rejoin for a node that follows another cluster', async () => {
    await run(
      await start(
        tableRoute({
          name: 'd',
          status: {
            role: 'replica',
            state: 'diverged',
            fence: { kind: 'diverged', reason: 'another cluster', isForeign: true },
          },
        }),
      ),
      await start(tableRoute()),
    );
    expect(context.said.stderr).to.equal('d is out of service (diverged): another cluster\n');
  });

  it('says of a former primary also why it gets no snapshot', async () => {
    const fence = { kind: 'superseded', reason: 'p holds epoch 2' };
    await run(
      await start(
        tableRoute({
          name: 'f',
          status: {
            state: 'bootstrapping',
            fence,
            upstream: { ...upstream(null), lastError: 'no space for a snapshot' },
          },
        }),
      ),
      await start(tableRoute()),
    );
    expect(context.said.stderr).to.equal(
      'f gets nothing from http://p:1: no space for a snapshot\nf is out of service (superseded): ' +
        'p holds epoch 2\n',
    );
  });

  it('says what to do where no node is the primary', async () => {
    const silent = await silentUrl();
    context = createTestContext({
      SHIPLOG_URL: await start(tableRoute({ name: 'r', members: () => [silent], status: FOLLOWING })),
    });
    await run();
    expect(context.said.stderr)
      .to.include('none of these nodes is the primary')
      .and.to.include('bin/promote');
  });

  it('says that a restarted primary proves itself, and does not suggest a promotion', async () => {
    const status = { role: 'replica', state: 'proving' };
    context = createTestContext({ SHIPLOG_URL: await start(tableRoute({ name: 'p', status })) });
    await run();
    expect(context.said.stderr).to.include('p has restarted').and.to.not.include('bin/promote');
  });

  it('names an unhealthy node and its fault', async () => {
    const failover = { ...failoverStatus(), sickness: { kind: 'disk-full', reason: 'its disk is full' } };
    context = createTestContext({
      SHIPLOG_URL: await start(tableRoute({ name: 'p', status: { failover } })),
    });
    await run();
    expect(context.said.stderr).to.include('p is unhealthy: its disk is full');
  });

  it('says that a node without data waits for its cluster, and does not suggest to promote it', async () => {
    const status = {
      role: 'replica',
      state: 'starting',
      clusterId: null,
      epoch: null,
      failover: failoverStatus({ kind: 'arbiter-down', reason: 'the arbiter has not answered yet' }),
    };
    await run(await start(tableRoute({ name: 'new', status })));
    expect(context.said.stderr).to.equal(
      'new has no data, and waits for its cluster: its log says whether it needs a peer or a restore\n',
    );
  });

  describe('with --watch', () => {
    it('adds lines with their time, until it is told to stop', async () => {
      const url = await start(tableRoute({ name: 'p' }));
      const watching = run(url, '--watch', '0.1');
      await until(() => rows().length > 3);
      context.signal();
      await watching;
      expect(rows()[0]!.slice(0, 3)).to.deep.equal(['time', 'node', 'role']);
      for (const row of rows().slice(1)) {
        expect(row[0]).to.match(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/);
        expect(row.slice(1, 3)).to.deep.equal(['p', 'primary']);
      }
      expect(context.exitCode).to.equal(undefined);
    });

    it('prints a document a line with --json', async () => {
      const watching = run(await start(tableRoute({ name: 'p' })), '--watch', '0.1', '--json');
      await until(() => rows().length > 1);
      context.signal();
      await watching;
      const documents = context.said.stdout
        .trimEnd()
        .split('\n')
        .map((line) => JSON.parse(line) as { time: string; nodes: { status: { name: string } }[] });
      expect(documents.map(({ nodes }) => nodes.map(({ status }) => status.name))).to.deep.equal(
        documents.map(() => ['p']),
      );
    });

    it('keeps a node in the picture that stops answering, and finds the members when the first one is gone', async () => {
      let others: readonly string[] = [];
      const other = await startFakeNode(
        tableRoute({
          name: 'member-0',
          members: () => others,
          status: { ...FOLLOWING, upstream: upstream(0) },
        }),
      );
      others = [other.url];
      nodes.push(other);
      const first = await startFakeNode(tableRoute({ name: 'p', members: () => [other.url] }));
      nodes.push(first);
      context = createTestContext({ SHIPLOG_URL: first.url });
      const watching = run('--watch', '0.1');
      await until(() => rows().length > 3);
      await first.close();
      nodes = [other];
      await until(() => rows().at(-1)![1] === 'member-0' && rows().at(-2)![3] === 'no answer');
      expect(rows().at(-2)!.at(-2)).to.equal(first.url);
      expect(context.said.stderr).to.include('none of these nodes is the primary');
      context.signal();
      await watching;
    });

    it('says what is wrong once, as long as it stays the same', async () => {
      const url = await start(
        tableRoute({ name: 'f', status: { state: 'fenced', fence: { kind: 'superseded', reason: 'late' } } }),
      );
      const watching = run(url, '--watch', '0.1');
      await until(() => rows().length > 4);
      context.signal();
      await watching;
      expect(context.said.stderr.match(/is out of service/g)).to.have.lengthOf(1);
    });

    it('paints over itself on a terminal, with the lag of each replica over time', async () => {
      let painted = '';
      const stdout = Object.assign(
        new PassThrough().on('data', (chunk) => (painted += String(chunk))),
        { isTTY: true, rows: 40 },
      );
      const terminal = new Terminal({
        stdout,
        stderr: new PassThrough(),
        environment: { NO_COLOR: '1' },
        clock: context.environment.clock,
      });
      const onTerminal = { ...context, terminal };
      const lagsMs = [0, 250, 2_000];
      let asked = 0;
      const url = await start((request, response, body) => {
        const lagMs = lagsMs[Math.min(asked, 2)]!;
        asked += 1;
        tableRoute({ name: 'r', status: { ...FOLLOWING, upstream: upstream(lagMs) } })(
          request,
          response,
          body,
        );
      });
      const program = new Command('shiplog').exitOverride();
      addStatusCommand(program, onTerminal);
      const watching = program.parseAsync(['status', url, '--watch', '0.1'], { from: 'user' });
      await until(() => painted.includes('▁▂█ max 2s'));
      context.signal();
      await watching;
      expect(painted.startsWith('\u001b[?25l\u001b[?7l\u001b[2J\u001b[H')).to.equal(true);
      expect(painted.endsWith('\u001b[?7h\u001b[?25h')).to.equal(true);
      expect(painted.split('\u001b[2J')).to.have.lengthOf(2);
    });

    it('ends when its output is closed', async () => {
      const url = await start(tableRoute());
      const child = spawnShiplog(['status', url, '--watch', '0.1']);
      child.stdin.end();
      const [code] = await new Promise<[number | null]>((resolve) => {
        child.once('close', (...end) => resolve(end as unknown as [number | null]));
        child.stdout.once('data', () => child.stdout.destroy());
      });
      expect(code).to.equal(0);
    });

    for (const wrong of ['0', '-1', '7200', 'http://127.0.0.1:4455']) {
      it(`refuses ${wrong} as seconds`, async () => {
        const { code, stderr } = await shiplog(['status', '--watch', wrong]);
        expect(code).to.equal(2);
        expect(stderr).to.match(/Expected seconds|unknown option/);
      });
    }
  });

  describe('sparkline', () => {
    it('fills a block at its ceiling, or at the highest sample', () => {
      expect(sparkline([0, 500, 1_000], 1_000)).to.equal('▁▅█');
      expect(sparkline([0, 500, 2_000], 1_000)).to.equal('▁▃█');
    });

    it('leaves a dot where nothing is known', () => {
      expect(sparkline([null, 0, null], 1_000)).to.equal('·▁·');
      expect(sparkline([], 1_000)).to.equal('');
    });
  });

  describe('screen', () => {
    const paintedBy = (rows: number, ...texts: readonly string[]): string => {
      let painted = '';
      const screen = new Screen(
        Object.assign(
          new PassThrough().on('data', (chunk) => (painted += String(chunk))),
          { rows },
        ),
      );
      for (const text of texts) screen.paint(text);
      return painted;
    };

    it('never scrolls: what would not fit is counted', () => {
      expect(paintedBy(5, 'r1\nr2\nr3\nr4\nr5\nr6\n'))
        .to.match(/r3\S*\n… and 3 more lines\S*\n\S*$/)
        .and.to.not.include('r4');
      expect(paintedBy(5, 'r1\nr2\nr3\nr4\n')).to.include('r4').and.to.not.include('…');
    });

    it('takes a terminal that does not tell its size for one of 24 rows', () => {
      expect(paintedBy(0, Array.from({ length: 23 }, (_, index) => `row${index}`).join('\n')))
        .to.include('row22')
        .and.to.not.include('…');
    });

    it('clears the rest of the previous screen', () => {
      expect(paintedBy(24, 'long\nlonger', 'x').split('\u001b[H').at(-1)).to.equal('x\u001b[K\n\u001b[J');
    });
  });
});
