/** These tests run the command in this process, against a real node. */
import { PassThrough, Readable } from 'node:stream';
import { expect } from 'chai';
import { messageOf } from '../../../../lib/base/errors.ts';
import { KIB, MIB } from '../../../../lib/base/limits.ts';
import { type ProgramOptions, createProgram } from '../../../../lib/cli/program.ts';
import { startFakeNode } from '../../../client/admin/fake-node.ts';
import { type NodeProcess, TestCluster } from '../../../support/cluster.ts';
import { effort } from '../../../support/effort.ts';
import { collectionOf } from '../../../support/paged-collection.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { createTestContext, until } from '../../../cli/test-context.ts';

interface Row {
  readonly key: string;
  readonly value: string;
}

describe('shiplog import --sort', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  beforeEach(clear);
  after(() => cluster.dispose());

  function clear(): Promise<unknown> {
    return node.request('DELETE', '/keys?all=yes');
  }

  async function run(input: string | undefined, flags: readonly string[], context = contextFor(node.url)) {
    if (input !== undefined) Readable.from(piecesOf(Buffer.from(input))).pipe(context.stdin);
    const options: Partial<ProgramOptions> = { useClientFiles() {}, results: new PassThrough() };
    const program = await createProgram(context, options as ProgramOptions, 'import');
    await using _ = { [Symbol.asyncDispose]: () => context.environment.transport.close() };
    await program.parseAsync(['import', ...flags], { from: 'user' });
    return { code: context.exitCode ?? 0, ...context.said };
  }

  /** Leaves out pages, because the node deletes the unused ones at its own pace. */
  async function exportedKeys(): Promise<readonly string[]> {
    const lines = (await node.request('GET', '/export')).body.trimEnd().split('\n').slice(1, -1);
    return lines.filter((line) => !line.includes('-page-'));
  }

  for (let seed = 1; seed <= effort({ quick: 2, full: 5 }); seed += 1) {
    it(`ends with the same keys as the unsorted import, for random input ${seed}`, async () => {
      const input = randomInput(new SeededRandom(seed));
      const outcomes = [];
      for (const flags of [[], ['--sort']]) {
        await clear();
        const { code, stdout, stderr } = await run(input, ['--json', ...flags]);
        expect(code, stderr).to.equal(0);
        outcomes.push({ lines: JSON.parse(stdout).lines, keys: await exportedKeys() });
      }
      expect(outcomes[0]!.keys).to.have.length.above(50);
      expect(outcomes[1]).to.deep.equal(outcomes[0]);
    });
  }

  it('sends the records of a table in key order', async () => {
    const { stderr } = await run('key;value\r\nb;1\r\nc;2\r\na;3\r\n', ['--sort']);
    expect(stderr).to.include('3 records are in the cluster').and.include('To take it back');
    const versions = [];
    for (const key of 'abc') {
      versions.push(String((await node.request('GET', `/get/${key}`)).headers['etag']));
    }
    expect(
      versions.toSorted((one, other) => one.localeCompare(other, 'en', { numeric: true })),
    ).to.deep.equal(versions);
    expect(new Set(versions).size).to.equal(3);
  });

  it('skips lines of the input, so that it can finish an unsorted import', async () => {
    const { stdout } = await run(linesOf(rowsOf('zyb')), ['--sort', '--skip', '2', '--json']);
    expect(JSON.parse(stdout)).to.include({ lines: 3 });
    expect(await exportedKeys()).to.deep.equal(['{"key":"b","value":"1"}']);
  });

  it('imports an export, and nothing of one that lacks its end', async () => {
    await run(linesOf(rowsOf('ab')), []);
    const { body } = await node.request('GET', '/export');
    await clear();
    const cut = await run(body.slice(0, body.indexOf('{"type":"footer"')), ['--sort']);
    expect(cut.code).to.equal(1);
    expect(cut.stderr).to.include('has no footer').and.include('no line is in the cluster');
    expect(await exportedKeys()).to.deep.equal([]);
    expect((await run(body, ['--sort'])).stderr).to.include('2 keys are in the cluster');
  });

  it('names an invalid line, and imports nothing', async () => {
    const { code, stdout, stderr } = await run(`${linesOf(rowsOf('z'))}\n{"key":"a"}\n`, [
      '--sort',
      '--json',
    ]);
    expect(code).to.equal(1);
    expect(JSON.parse(stdout)).to.include({ lines: 0, line: 3, isExact: true, code: 'bad-request' });
    expect(stderr).to.include('line 3: value is missing');
    expect(stderr).to.include('correct line 3, then go on with: shiplog import - --sort');
    expect(await exportedKeys()).to.deep.equal([]);
  });

  it('names the line of the input where the node names a sorted line', async () => {
    const { root } = collectionOf('a', ['member']);
    const { code, stderr } = await run(linesOf([...rowsOf('yx'), root, ...rowsOf('z')]), ['--sort']);
    expect(code).to.equal(1);
    expect(stderr).to.match(/^shiplog: line 3: skipped 1 damaged collection \("a"\).*\n$/);
    expect(await exportedKeys()).to.have.length(3);
  });

  it('does not advise to skip the sorted lines that an interrupted import has stored', async () => {
    const failed = { type: 'failed', code: 'stopping', message: 'stopping', lines: 2, position: '1.abcd-2' };
    const fake = await startFakeNode((_, response) => response.end(`${JSON.stringify(failed)}\n`));
    await using _ = { [Symbol.asyncDispose]: () => fake.close() };
    const flags = ['--sort', '--skip', '1', '--json'];
    const { code, stdout, stderr } = await run(linesOf(rowsOf('zyxw')), flags, contextFor(fake.url));
    expect(code).to.equal(75);
    expect(JSON.parse(stdout)).to.include({ lines: 1, isExact: false });
    expect(stderr).to.include('the cluster has 2 of 3 sorted lines');
    expect(stderr).to.include('go on with: shiplog import - --sort --skip 1');
  });

  for (const [first, second] of [
    [[], []],
    [[], ['--sort']],
    [['--sort'], []],
  ] as const) {
    it(`prints an undo of all attempts, after [${first.join()}] was resumed with [${second.join()}]`, async () => {
      const before = (await node.status()).positions.visible;
      const input = linesOf(rowsOf('abc').map(({ key, value }) => ({ key: `item/${key}`, value })));
      // The node stores one more line in each attempt, which then fails.
      let flags: readonly string[] = [...first];
      for (const lines of [1, 2]) {
        const position = (await node.status()).positions.visible;
        const failed = { type: 'failed', code: 'stopping', message: 'stopping', lines, position };
        const fake = await startFakeNode((_, response) =>
          response.setHeader('Shiplog-Position', position).end(`${JSON.stringify(failed)}\n`),
        );
        await using _ = { [Symbol.asyncDispose]: () => fake.close() };
        const { stderr } = await run(input, flags, contextFor(fake.url));
        await node.set(`item/${'abc'[lines - 1]}`, '1');
        flags = /go on with: shiplog import - (.*)/.exec(stderr)![1]!.split(' ');
        flags = flags.filter((flag, index) => flag !== '--url' && flags[index - 1] !== '--url');
      }
      const { stderr } = await run(input, [...flags, ...second]);
      const after = (await node.status()).positions.visible;
      expect(stderr).to.include(
        `To take it back: shiplog undo --prefix item/ --to ${before} --until ${after}`,
      );
      await node.request('POST', `/undo?prefix=item/&to=${before}&until=${after}`);
      expect(await exportedKeys()).to.deep.equal([]);
    });
  }

  it('prints the undo of earlier attempts that have left nothing to import', async () => {
    const before = (await node.status()).positions.visible;
    await node.set('a', '1');
    const after = (await node.status()).positions.visible;
    for (const sort of [[], ['--sort']]) {
      const { stderr } = await run(linesOf(rowsOf('a')), [...sort, '--skip', '1', '--undo-to', before]);
      expect(stderr).to.include(`To take it back: shiplog undo --prefix a --to ${before} --until ${after}`);
    }
  });

  it('imports nothing if a signal comes before the end of the input', async () => {
    const context = contextFor(node.url);
    context.stdin.write(linesOf(rowsOf('ba')));
    const running = run(undefined, ['--sort'], context);
    await until(() => context.stdin.readableLength === 0);
    context.signal();
    const { code, stderr } = await running;
    expect(code).to.equal(75);
    expect(stderr).to.include('ended by SIGTERM').and.include('no line is in the cluster');
    expect(await exportedKeys()).to.deep.equal([]);
  });

  it('sorts a large input in TMPDIR, unless --scratch-dir names another directory', async () => {
    const input = linesOf(rowsOf('fedcba').map(({ key }) => ({ key, value: key.repeat(6 * MIB) })));
    const inMissingDirectory = () =>
      createTestContext({ SHIPLOG_URL: node.url, TMPDIR: `${node.dataDirectory}/missing` });
    expect(await run(input, ['--sort'], inMissingDirectory()).catch(messageOf)).to.match(
      /missing: .*--scratch-dir/,
    );
    const { stderr } = await run(
      input,
      ['--sort', '--scratch-dir', `${node.dataDirectory}/..`],
      inMissingDirectory(),
    );
    expect(stderr).to.include('6 lines are in the cluster');
    expect((await node.request('GET', '/get/b')).body === 'b'.repeat(6 * MIB)).to.equal(true);
  });

  it('refuses --scratch-dir without --sort', async () => {
    expect(await run('', ['--scratch-dir', '.']).catch(messageOf)).to.include('applies only to --sort');
  });
});

function contextFor(url: string) {
  return createTestContext({ SHIPLOG_URL: url });
}

function* piecesOf(bytes: Buffer): Generator<Buffer> {
  for (let offset = 0; offset < bytes.length; offset += 64 * KIB) {
    yield bytes.subarray(offset, offset + 64 * KIB);
  }
}

function rowsOf(keys: string): readonly Row[] {
  return keys.split('').map((key) => ({ key, value: '1' }));
}

function linesOf(rows: readonly Row[]): string {
  return rows.map(({ key, value }) => `${JSON.stringify({ key, value })}\n`).join('');
}

/** Writes few keys many times, in every way that depends on the order. */
function randomInput(random: SeededRandom): string {
  const lineOf = (fields: object): string => `${JSON.stringify(fields)}\n`;
  return Array.from({ length: 1_500 }, (_, index) => {
    const key = `${random.below(50)}${random.pick(['', '\0', 'é', '😀'])}`;
    const value = String(index);
    const { root, pages } = collectionOf(key, [value, 'shared']);
    return random.pick([
      lineOf({ key, value }),
      lineOf({ key, base64: random.bytes(4).toString('base64') }),
      lineOf({ key, value, expires: new Date(Date.UTC(2_200, 0, index)).toISOString() }),
      lineOf({ key, value, ttl: 'keep' }),
      lineOf({ del: key }),
      linesOf([root, ...pages]),
      linesOf([...pages, root]),
      `\ufeff${JSON.stringify({ value, key })}\r\n\n`,
    ]);
  }).join('');
}
