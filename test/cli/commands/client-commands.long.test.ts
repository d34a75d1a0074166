import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import {
  type FakeNode,
  type FakeRoute,
  answerProblem,
  startFakeNode,
  tableRoute,
} from '../../client/admin/fake-node.ts';
import { freePort } from '../../support/free-port.ts';
import { requires } from '../../support/requires.ts';
import { type IssuedCertificate, TestCa } from '../../support/test-ca.ts';
import { type Finished, shiplog } from '../shiplog-process.ts';
import { LAUNCHER } from '../../support/program.ts';

describe('shiplog', () => {
  let nodes: FakeNode[] = [];
  afterEach(async () => {
    await Promise.all(nodes.map((node) => node.close()));
    nodes = [];
  });

  async function start(route: FakeRoute): Promise<FakeNode> {
    const node = await startFakeNode(route);
    nodes.push(node);
    return node;
  }

  describe('help', () => {
    for (const command of [
      [],
      ['get'],
      ['set'],
      ['del'],
      ['keys'],
      ['touch'],
      ['incr'],
      ['du'],
      ['edit'],
      ['export'],
      ['import'],
      ['undo'],
      ['history'],
      ['restore'],
      ['archive', 'list'],
      ['archive', 'verify'],
      ['status'],
      ['promote'],
      ['failover', 'pause'],
      ['failover', 'resume'],
      ['forget'],
      ['rejoin'],
      ['salvage', 'list'],
      ['salvage', 'show'],
      ['salvage', 'apply'],
      ['salvage', 'done'],
      ['snapshot', 'save'],
      ['snapshot', 'restore'],
      ['verify'],
      ['wal', 'verify'],
      ['bench'],
      ['config', 'check'],
      ['token', 'new'],
      ['completion'],
      ['cluster'],
      ['serve'],
    ]) {
      it(`of "${['shiplog', ...command].join(' ')}" ends well and shows ${command.length === 0 ? 'the exit codes' : 'examples'}`, async () => {
        const { code, stdout, stderr } = await shiplog([...command, '--help']);
        expect(code).to.equal(0);
        expect(stdout)
          .to.match(/^Usage: shiplog /)
          .and.to.include(command.length === 0 ? 'Exit codes:' : 'Examples:\n  $ ');
        expect(stderr).to.equal('');
      });
    }

    it('has the version of the package', async () => {
      const { version } = JSON.parse(
        await readFile(join(import.meta.dirname, '../../../package.json'), 'utf8'),
      ) as { version: string };
      expect((await shiplog(['--version'])).stdout).to.equal(`${version}\n`);
    });
  });

  describe('called wrongly', () => {
    const wrong: readonly (readonly [readonly string[], RegExp])[] = [
      [['frobnicate'], /^shiplog: unknown command 'frobnicate'/],
      [['gett', 'a'], /Did you mean get\?/],
      [['get'], /^shiplog: missing required argument 'key'/],
      [['get', 'a', 'b'], /^shiplog: too many arguments/],
      [['get', 'a', '--jsn'], /Did you mean --json\?/],
      [['get', 'a', '--url', 'ftp://x'], /Expected a URL like http:\/\/127\.0\.0\.1:4455/],
      [['get', 'a', '--min', '42'], /Expected a position like 1\.c04d-42/],
      [
        ['set', 'a', 'b', '--ack', '0'],
        /Expected memory, local, step, all, or a number of replicas from 1 on/,
      ],
      [['incr', 'a', '--window', 'never'], /Expected a duration from 1ms/],
      [['incr', 'a', '--by', '1.5'], /Expected a whole number from -9223372036854775807/],
      [['keys', '--delete', '--yes'], /^shiplog: --delete needs a prefix, .* add --all/],
      [
        ['keys', '', '--delete', '--yes'],
        /^the argument .* is empty.*\nshiplog: --delete needs a prefix, .* add --all/,
      ],
      [['keys', 'a', '--delete', '--all', '--yes'], /^shiplog: --all goes without a prefix/],
      [['bench', '--reads', '101'], /Expected an integer from 0 to 100/],
      [['bench', '--seconds', '0'], /Expected seconds, 0\.1 to 86400/],
      [['verify', 'http://127.0.0.1:1'], /^shiplog: expected at least two URLs/],
      [['verify', 'http://127.0.0.1:1', 'http://127.0.0.1:99999'], /99999' is invalid. Expected a URL/],
      [['verify', '/tmp', 'http://127.0.0.1:1'], /^shiplog: expected one directory, or URLs/],
      // What Node makes of arguments that are no UTF-8.
      [['set', 'k', 'caf\uFFFD'], /^shiplog: .* is invalid for argument 'value'. Expected UTF-8 text/],
      [['get', 'caf\uFFFD'], /^shiplog: .* is invalid for argument 'key'. Expected UTF-8 text/],
      [['cluster', '--replicas', '13'], /Expected an integer from 0 to 12/],
      [['cluster', '--port', '65530'], /^shiplog: the last of 2 nodes would listen on port 65541/],
    ];
    for (const [args, message] of wrong) {
      it(`says what is wrong with "${args.join(' ')}"`, async () => {
        const { code, stdout, stderr } = await shiplog(args);
        expect(stderr).to.match(message);
        expect(stdout).to.equal('');
        expect(code).to.be.oneOf([2, 78]);
      });
    }
  });

  it('says in one line that its results can not be written', async () => {
    const child = spawn('sh', ['-c', 'exec "$0" --help >/dev/full', LAUNCHER]);
    const exited = once(child, 'close') as Promise<[number | null]>;
    expect(await text(child.stderr)).to.match(/^shiplog: can't write to standard output: ENOSPC.*\n$/);
    expect((await exited)[0]).to.equal(74);
  });

  describe('get, set and del', () => {
    it('keep the value separate from messages', async () => {
      const { url } = await start(tableRoute());
      expect(await shiplog(['set', 'greeting', 'hello', '--url', url])).to.deep.equal({
        code: 0,
        stdout: '',
        stderr: '✓ OK, "greeting" written at 1.c04d-2\n',
      });
      expect(await shiplog(['get', 'greeting', '--url', url])).to.deep.equal({
        code: 0,
        stdout: 'hello',
        stderr: '',
      });
      expect((await shiplog(['del', 'greeting'], { variables: { SHIPLOG_URL: url } })).stderr).to.include(
        'deleted at 1.c04d-3',
      );
    });

    it('print JSON', async () => {
      const { url } = await start(tableRoute());
      expect(JSON.parse((await shiplog(['set', 'k', 'v', '--json', '--url', url])).stdout)).to.deep.equal({
        key: 'k',
        position: '1.c04d-2',
        ack: 'local',
      });
      expect(JSON.parse((await shiplog(['get', 'k', '--json', '--url', url])).stdout)).to.deep.equal({
        key: 'k',
        value: 'v',
        position: '1.c04d-2',
      });
    });

    it('say how long a key lives', async () => {
      const expires = '2026-12-23T10:30:00.000Z';
      const table = tableRoute();
      const node = await start((request, response, body) => {
        if (request.url!.startsWith('/touch/none')) return answerProblem(response, 404, 'not-found');
        if (request.method === 'GET') response.setHeader('Shiplog-Expires', expires);
        return table(
          request.url!.startsWith('/touch/')
            ? Object.assign(request, { url: request.url!.replace('touch', 'set') })
            : request,
          response,
          body,
        );
      });
      expect((await shiplog(['set', 'k', 'v', '--ttl', '5 min', '--url', node.url])).stderr).to.include(
        'written at',
      );
      expect((await shiplog(['touch', 'k', '--ttl', 'never', '--url', node.url])).stderr).to.include(
        'written at',
      );
      expect((await shiplog(['touch', 'none', '--ttl', '1s', '--url', node.url])).code).to.equal(3);
      expect((await shiplog(['set', 'k', 'v', '--ttl', '30', '--url', node.url])).stderr).to.include(
        'a number needs its unit, 30s or 30ms',
      );
      expect(await shiplog(['get', 'k', '--meta', '--url', node.url])).to.deep.equal({
        code: 0,
        stdout: `position  1.c04d-3\nexpires   ${expires}\n`,
        stderr: '',
      });
      expect(node.requests.slice(0, 2)).to.deep.equal(['POST /set/k?ttl=5%20min', 'POST /touch/k?ttl=never']);
    });

    it('add to a number, and print it', async () => {
      const node = await start(tableRoute());
      expect(await shiplog(['incr', 'hits', '--url', node.url])).to.deep.equal({
        code: 0,
        stdout: '1\n',
        stderr: '',
      });
      expect(
        JSON.parse(
          (
            await shiplog([
              'incr',
              'hits',
              '--by=-9007199254740995',
              '--max',
              '5',
              '--ack',
              '1',
              '--json',
              '--url',
              node.url,
            ])
          ).stdout,
        ),
      ).to.deep.equal({ key: 'hits', value: '-9007199254740994', position: '1.c04d-3', ack: 'local' });
      expect(node.requests).to.deep.equal([
        'POST /incr/hits',
        'POST /incr/hits?ack=1&by=-9007199254740995&max=5',
      ]);
    });

    it('ask for a level, and say which one was reached', async () => {
      const node = await start(tableRoute());
      expect((await shiplog(['set', 'k', 'v', '--ack', '2', '--url', node.url])).stderr).to.equal(
        '✓ OK, "k" written at 1.c04d-2, also on 2 replicas\n',
      );
      expect(
        JSON.parse((await shiplog(['set', 'k', 'v', '--ack', 'memory', '--json', '--url', node.url])).stdout),
      ).to.deep.equal({ key: 'k', position: null, ack: 'memory' });
      expect(
        JSON.parse((await shiplog(['del', 'k', '--ack', '1', '--json', '--url', node.url])).stdout),
      ).to.deep.equal({ key: 'k', position: '1.c04d-4', ack: 1 });
      expect(node.requests).to.deep.equal([
        'POST /set/k?ack=2',
        'POST /set/k?ack=memory',
        'DELETE /del/k?ack=1',
      ]);
    });

    it('exit with 6 where a write is stored but not confirmed', async () => {
      const { url } = await start((_request, response) => answerProblem(response, 504, 'ack-timeout'));
      expect(await shiplog(['set', 'k', 'v', '--ack', 'all', '--url', url])).to.deep.equal({
        code: 6,
        stdout: '',
        stderr: 'shiplog: the detail of ack-timeout\n',
      });
    });

    it('read no older than a position, and exit with 8 where it is lost, 75 where it is not there yet', async () => {
      const node = await start((request, response) => {
        if (request.url!.endsWith('-9')) answerProblem(response, 410, 'position-lost');
        else answerProblem(response, 503, 'position-not-reached');
      });
      expect((await shiplog(['get', 'k', '--min', '1.c04d-9', '--url', node.url])).code).to.equal(8);
      expect((await shiplog(['get', 'k', '--min', '1.c04d-8', '--url', node.url])).code).to.equal(75);
      expect(node.requests).to.deep.equal([
        'GET /status',
        'GET /get/k?min=1.c04d-9',
        'GET /status',
        'GET /get/k?min=1.c04d-8',
      ]);
    });

    it('exit with 3 where there is no such key', async () => {
      const { url } = await start(tableRoute());
      for (const command of ['get', 'del']) {
        expect(await shiplog([command, 'nothing', '--url', url])).to.deep.equal({
          code: 3,
          stdout: '',
          stderr: 'shiplog: there is no key "nothing"\n',
        });
      }
    });

    it('take a value from standard input, as it is', async () => {
      const table = new Map<string, string>();
      const { url } = await start(tableRoute({ table }));
      expect((await shiplog(['set', 'k', '-', '--url', url], { stdin: '\uFEFFtwo\nlines\n' })).code).to.equal(
        0,
      );
      expect(table.get('k')).to.equal('\uFEFFtwo\nlines\n');
    });

    it('refuse too much standard input', async () => {
      const node = await start(tableRoute());
      const large = await shiplog(['set', 'k', '-', '--url', node.url], {
        stdin: Buffer.alloc(17 * 1024 * 1024, 'a'),
      });
      expect(large.code).to.equal(1);
      expect(large.stderr).to.include('larger than 16777216 bytes');
      expect(node.requests).to.deep.equal([]);
    });

    it('refuse a directory as standard input, in place of writing an empty value', async () => {
      const node = await start(tableRoute());
      const child = spawn('sh', ['-c', `exec "$0" set k - --url ${node.url} < /tmp`, LAUNCHER]);
      const exited = once(child, 'close') as Promise<[number | null]>;
      expect(await text(child.stderr)).to.include('standard input is a directory');
      expect((await exited)[0]).to.equal(1);
      expect(node.requests).to.deep.equal([]);
      const imported = await shiplog(['import', '/tmp', '--url', node.url]);
      expect(imported).to.include({ code: 1 });
      expect(imported.stderr).to.include('EISDIR');
    });

    it('follow a replica that names the primary', async () => {
      const table = new Map<string, string>();
      const primary = await start(tableRoute({ table }));
      const replica = await start((request, response) =>
        response.writeHead(307, { location: `${primary.url}${request.url}` }).end(),
      );
      expect((await shiplog(['set', 'k', 'v', '--url', replica.url])).code).to.equal(0);
      expect(table.get('k')).to.equal('v');
      expect((await shiplog(['del', 'k', '--url', replica.url])).code).to.equal(0);
      expect(table.has('k')).to.equal(false);
      const circle = await start((request, response) =>
        response.writeHead(307, { location: `http://${request.headers.host}${request.url}` }).end(),
      );
      expect((await shiplog(['set', 'k', 'v', '--url', circle.url])).code).to.equal(1);
    });

    it('exit with 6 if the write is stored but not visible yet, or a proxy got no response', async () => {
      const late = await start((_request, response) => answerProblem(response, 504, 'not-shown-yet'));
      expect((await shiplog(['set', 'k', 'v', '--url', late.url])).code).to.equal(6);
      const proxy = await start((_request, response) =>
        response
          .writeHead(504, { 'content-type': 'text/html' })
          .end('<html><body><h1>504 Gateway Time-out</h1>'),
      );
      const { code, stderr } = await shiplog(['set', 'k', 'v', '--url', proxy.url]);
      expect(code).to.equal(6);
      expect(stderr).to.include('may have been carried out');
      const stripped = await start((_request, response) => response.end('OK'));
      expect(
        (await shiplog(['set', 'k', 'v', '--url', stripped.url])).code,
        '200, without a position',
      ).to.equal(6);
    });

    it('exit with 4, and a hint, where nothing answers', async () => {
      const { code, stderr } = await shiplog(['get', 'k', '--url', `127.0.0.1:${await freePort()}`]);
      expect(code).to.equal(4);
      expect(stderr).to.include('ECONNREFUSED').and.include('Is a node running there?');
      // Somebody who has named a node wants that one.
      expect(stderr).to.not.include('npm start');
    });

    it('exit with 6 where a write may have happened', async () => {
      const { url } = await start((request) => request.socket.destroy());
      const { code, stderr } = await shiplog(['set', 'k', 'v', '--url', url]);
      expect(code).to.equal(6);
      expect(stderr).to.include('may have been carried out');
    });

    it('exit with 75 where the node wants a retry', async () => {
      const { url } = await start((_request, response) => answerProblem(response, 503, 'no-primary'));
      expect(await shiplog(['set', 'k', 'v', '--url', url])).to.deep.equal({
        code: 75,
        stdout: '',
        stderr: 'shiplog: the detail of no-primary\n',
      });
    });

    it('print no password that a URL holds', async () => {
      const url = 'http://app:made-up@127.0.0.1:1';
      const named = await shiplog(['get', 'k', '--url', url]);
      const inherited = await shiplog(['get', 'k'], { variables: { SHIPLOG_URL: url } });
      for (const { stderr } of [named, inherited]) expect(stderr).to.include('http://***@127.0.0.1:1');
    });

    it('exit with 78 where SHIPLOG_URL is no URL', async () => {
      const { code, stderr } = await shiplog(['get', 'k'], { variables: { SHIPLOG_URL: 'http://' } });
      expect(code).to.equal(78);
      expect(stderr).to.include('SHIPLOG_URL is "http://"');
    });

    it('escape control characters in responses', async () => {
      const { url } = await start((_request, response) => response.writeHead(500).end('\u001b[2Jgone'));
      const { stderr } = await shiplog(['get', 'k', '--url', url]);
      expect(stderr).to.include('\\u001b[2Jgone').and.not.include('\u001b');
    });
  });

  describe('status', () => {
    it('prints one line with tabs for each node', async () => {
      const nodes = [await start(tableRoute({ name: 'first' })), await start(tableRoute({ name: 'second' }))];
      const { code, stdout } = await shiplog(['status', ...nodes.map((node) => node.url)]);
      expect(code).to.equal(0);
      const rows = stdout
        .trimEnd()
        .split('\n')
        .map((line) => line.split('\t'));
      expect(rows.map((row) => row[0])).to.deep.equal(['node', 'first', 'second']);
      expect(rows[1]).to.include.members(['primary', '1.c04d-1', '1m 30s', nodes[0]!.url]);
    });

    it('asks the members that the default node knows', async () => {
      const other = await start(tableRoute({ name: 'other' }));
      const first = await start(tableRoute({ name: 'first', members: () => [other.url] }));
      const { stdout } = await shiplog(['status', '--json'], { variables: { SHIPLOG_URL: first.url } });
      const answers = JSON.parse(stdout) as { url: string; status: { name: string } }[];
      expect(answers.map(({ url, status }) => [url, status.name])).to.deep.equal([
        [first.url, 'first'],
        [other.url, 'other'],
      ]);
    });

    it('asks once where a replaced machine has two members at one URL', async () => {
      const other = await start(tableRoute({ name: 'other' }));
      const first = await start(tableRoute({ name: 'first', members: () => [other.url, other.url] }));
      const { stdout } = await shiplog(['status', '--json'], { variables: { SHIPLOG_URL: first.url } });
      expect(JSON.parse(stdout)).to.have.lengthOf(2);
    });

    it('shows the nodes that answer, and exits with 4 for those that do not', async () => {
      const node = await start(tableRoute({ name: 'first' }));
      const { code, stdout, stderr } = await shiplog([
        'status',
        node.url,
        `http://127.0.0.1:${await freePort()}`,
      ]);
      expect(code).to.equal(4);
      expect(stdout).to.include('first\tprimary').and.to.include('no answer');
      expect(stderr).to.include('ECONNREFUSED');
    });
  });

  describe('verify', () => {
    it('says that nodes are equal', async () => {
      const nodes = [
        await start(tableRoute({ name: 'a', isSound: true })),
        await start(tableRoute({ name: 'b', isSound: true })),
      ];
      const { code, stderr } = await shiplog(['verify', ...nodes.map((node) => node.url)]);
      expect(code).to.equal(0);
      expect(stderr).to.equal('✓ equal at 1.c04d-1\n');
    });

    it('exits with 5 if a node has corrupted rows, even though all nodes are equal', async () => {
      const nodes = [
        await start(tableRoute({ name: 'a', isSound: true })),
        await start(tableRoute({ name: 'b', isSound: false })),
      ];
      const { code, stderr } = await shiplog(['verify', ...nodes.map((node) => node.url)]);
      expect(code).to.equal(5);
      expect(stderr)
        .to.include(`${nodes[1]!.url} has rows that differ from what it has written`)
        .and.not.to.include('✓');
    });

    for (const [what, isSound] of [
      ['could not read its table', null],
      ['is of a version that does not do that', undefined],
    ] as const) {
      it(`exits with 9, and not with 0, where a node ${what}`, async () => {
        const nodes = [
          await start(tableRoute({ name: 'a', isSound: true })),
          await start(tableRoute({ name: 'b', ...(isSound !== undefined && { isSound }) })),
        ];
        const { code, stderr } = await shiplog(['verify', ...nodes.map((node) => node.url)]);
        expect(code).to.equal(9);
        expect(stderr)
          .to.include(`equal at 1.c04d-1, but these nodes could not check their own rows: ${nodes[1]!.url} (`)
          .and.not.to.include('✓');
      });
    }

    it('exits with 5 where they differ', async () => {
      const nodes = [
        await start(tableRoute({ name: 'a' })),
        await start(tableRoute({ name: 'b', table: new Map([['k', 'v']]) })),
      ];
      const { code, stdout, stderr } = await shiplog(['verify', ...nodes.map((node) => node.url)]);
      expect(code).to.equal(5);
      expect(stdout.split('\n')).to.have.lengthOf(4);
      expect(stderr).to.include('the nodes differ');
    });
  });

  it('does not wait for a snapshot of a node that is not there', async () => {
    const { code, stderr } = await shiplog([
      'snapshot',
      'save',
      `http://127.0.0.1:${await freePort()}`,
      '/tmp/never-written',
    ]);
    expect(code).to.equal(4);
    expect(stderr).to.include('ECONNREFUSED');
  });

  describe('token new', () => {
    it('prints a line for each scope, or for those that are named', async () => {
      const { code, stdout } = await shiplog(['token', 'new']);
      expect(code).to.equal(0);
      expect(stdout).to.match(
        /^admin [\w-]{43}\nreplication [\w-]{43}\nclient-write [\w-]{43}\nclient-read [\w-]{43}\nmonitor [\w-]{43}\n$/,
      );
      expect((await shiplog(['token', 'new', 'admin'])).stdout).to.match(/^admin [\w-]{43}\n$/);
      expect((await shiplog(['token', 'new', 'root'])).code).to.equal(2);
    });

    it('gives a token a name and prefixes, and refuses those that no node would take', async () => {
      const make = (...args: string[]): ReturnType<typeof shiplog> => shiplog(['token', 'new', ...args]);
      const { stdout } = await make('client-write', '--name', 'shop', '--prefix', 'a/', '--prefix', 'b c');
      expect(stdout).to.match(/^client-write name=shop prefix=a\/ prefix=b%20c [\w-]{43}\n$/);
      for (const args of [
        ['--prefix', 'a/'],
        ['client-read', '--prefix', ''],
        ['--name', 'a b'],
      ]) {
        expect(await make(...args), args.join(' ')).to.include({ code: 2, stdout: '' });
      }
    });
  });

  describe('access tokens', () => {
    it('are read from the file that the flag or the variable names', async () => {
      const directory = await mkdtemp(join(tmpdir(), 'shiplog-token-'));
      const shown: (string | undefined)[] = [];
      const { url } = await start((request, response) => {
        if (request.url !== '/status') shown.push(request.headers.authorization);
        response.end('v');
      });
      const fileOf = async (name: string, content: string): Promise<string> => {
        await writeFile(join(directory, name), content);
        return join(directory, name);
      };
      const [one, other] = [
        await fileOf('one', 'a'.repeat(32)),
        await fileOf('other', `client-read ${'b'.repeat(32)}\n`),
      ];
      await shiplog(['get', 'k', '--url', url]);
      await shiplog(['get', 'k', '--url', url], { variables: { SHIPLOG_TOKEN_FILE: one } });
      await shiplog(['get', 'k', '--url', url, '--token-file', other], {
        variables: { SHIPLOG_TOKEN_FILE: one },
      });
      expect(shown).to.deep.equal([undefined, `Bearer ${'a'.repeat(32)}`, `Bearer ${'b'.repeat(32)}`]);

      const missing = await shiplog(['get', 'k', '--url', url, '--token-file', join(directory, 'missing')]);
      await rm(directory, { recursive: true });
      expect(missing.code).to.equal(78);
      expect(missing.stderr).to.match(
        /^shiplog: .*missing can't be read: there is no such file or directory \(ENOENT\)/,
      );
      expect(shown).to.have.lengthOf(3);
    });
  });

  describe('config check', () => {
    it('shows each value with its source', async () => {
      const { code, stdout } = await shiplog(['config', 'check', '--json', '--port', '5000'], {
        variables: { SHIPLOG_LOG_LEVEL: 'debug' },
      });
      expect(code).to.equal(0);
      const shown = JSON.parse(stdout) as Record<string, { value: unknown; source: string }>;
      expect(shown['port']).to.deep.equal({ value: 5000, source: 'flag' });
      expect(shown['logLevel']).to.deep.equal({ value: 'debug', source: 'environment' });
      expect(shown['host']).to.deep.equal({ value: '127.0.0.1', source: 'default' });
    });

    it('lists the scopes that have access tokens, without printing a token', async () => {
      const directory = await mkdtemp(join(tmpdir(), 'shiplog-check-'));
      const tokenFile = join(directory, 'tokens');
      const made = (await shiplog(['token', 'new', 'client-read', 'admin', 'client-read'])).stdout;
      await writeFile(tokenFile, made);
      const flags = ['config', 'check', '--token-file', tokenFile, '--host', '10.0.0.1'];
      const { code, stdout, stderr } = await shiplog(flags);
      const shown = JSON.parse((await shiplog([...flags, '--json'])).stdout) as Record<string, object>;
      await rm(directory, { recursive: true });
      expect(code).to.equal(0);
      expect(stderr).to.include(
        'Access tokens: admin 1, replication none, client-write none, client-read 2, monitor none',
      );
      expect(shown['tokenFile']).to.deep.equal({
        value: tokenFile,
        source: 'flag',
        tokens: { admin: 1, replication: 0, 'client-write': 0, 'client-read': 2, monitor: 0 },
      });
      for (const line of made.trim().split('\n')) {
        expect(stdout + stderr + JSON.stringify(shown)).to.not.include(line.split(' ')[1]);
      }
      expect((await shiplog(flags)).code).to.equal(78);
    });

    it('lists the names of the certificate, and warns before it expires', async function () {
      requires(this, 'openssl');
      const directory = await mkdtemp(join(tmpdir(), 'shiplog-check-'));
      const ca = new TestCa(directory);
      const check = (
        { certFile, keyFile }: IssuedCertificate,
        ...more: readonly string[]
      ): Promise<Finished> =>
        shiplog(['config', 'check', '--cert-file', certFile, '--key-file', keyFile, ...more]);
      const fresh = await check(ca.issue('fresh', { days: 100 }));
      const soon = await check(ca.issue('soon', { days: 10 }));
      const ended = await check(ca.issue('ended', { days: -1 }), '--json');
      const elsewhere = await check(ca.issue('elsewhere'), '--advertise', 'https://10.0.0.1:4455');
      const wrong = await check({ ...ca.issue('one'), keyFile: ca.issue('other').keyFile });
      const ofOtherCa = await check(
        ca.issue('stray'),
        '--ca-file',
        new TestCa(directory, 'other-ca').certFile,
      );
      const noClient = await check(ca.issue('server'), '--client-ca-file', ca.certFile);
      const scopes = 'URI:urn:shiplog:scope:replication,URI:urn:shiplog:scope:client-write';
      const both = await check(
        ca.issue('both', { altNames: `IP:127.0.0.1,${scopes}` }),
        '--ca-file',
        ca.certFile,
        '--client-ca-file',
        ca.certFile,
      );
      await rm(directory, { recursive: true });
      // "is right" only where other nodes will agree.
      for (const { code, stderr } of [fresh, soon, both]) {
        expect({ code, isRight: stderr.endsWith('the configuration is right\n') }, stderr).to.deep.equal({
          code: 0,
          isRight: true,
        });
      }
      for (const { code, stderr } of [ended, elsewhere, ofOtherCa, noClient]) {
        expect({ code, isRight: stderr.includes('is right') }, stderr).to.deep.equal({
          code: 78,
          isRight: false,
        });
      }
      expect(ofOtherCa.stderr).to.include(
        'other nodes will refuse the certificate: no trusted CA has signed',
      );
      expect(noClient.stderr).to.include('name the scopes replication and client-write');
      expect((JSON.parse(ended.stdout) as { certFile: { refusal: string } }).certFile.refusal).to.match(
        /expired$/,
      );
      expect(fresh.stderr)
        .to.include('Certificate: for DNS:localhost, IP Address:127.0.0.1')
        .and.to.match(/It is valid until 20\d\d-/);
      expect(soon.stderr).to.match(/the certificate is valid until .*, for 9 more days/);
      expect(fresh.stderr).to.not.include('will refuse');
      expect(elsewhere.stderr).to.include(
        'the certificate is not for https://10.0.0.1:4455, under which others reach this node: ' +
          'they will refuse it',
      );
      expect(
        Date.parse((JSON.parse(ended.stdout) as { certFile: { until: string } }).certFile.until),
      ).to.be.lessThan(Date.now());
      expect(wrong.code).to.equal(78);
    });

    it('exits with 78 and one line for each mistake', async () => {
      const { code, stdout, stderr } = await shiplog(['config', 'check', '--port', 'x'], {
        variables: { SHIPLOG_HSOT: '1' },
      });
      expect({ code, stdout }).to.deep.equal({ code: 78, stdout: '' });
      expect(stderr.split('\n')).to.deep.equal([
        'shiplog: --port is "x", expected an integer from 0 to 65535',
        'shiplog: SHIPLOG_HSOT is not a known option; did you mean SHIPLOG_HOST?',
        '',
      ]);
    });
  });
});
