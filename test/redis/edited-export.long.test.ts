/** Edits exports that hold Redis collections, also with the commands of docs/use/export-import.md. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';
import { LAUNCHER } from '../support/program.ts';
import { startLocalGateway } from './local-gateway.ts';
import { Wire } from './wire.ts';

const MANUAL = readFileSync(new URL('../../docs/use/export-import.md', import.meta.url), 'utf8');
const TYPES = ['hash', 'list', 'set', 'stream', 'zset'];
const LARGE = 2_000;
const SMALL = 3;

describe('an edited export', () => {
  let cluster: TestCluster;
  let production: NodeProcess;
  let staging: NodeProcess;
  let directory: string;

  before(async () => {
    cluster = await TestCluster.create();
    [production, staging] = [await cluster.start('production'), await cluster.start('staging')];
    directory = mkdtempSync(join(tmpdir(), 'shiplog-edited-'));
    mkdirSync(join(directory, 'data'));
  });
  beforeEach(() => Promise.all([production, staging].map((node) => node.request('DELETE', '/keys?all=yes'))));
  after(async () => {
    rmSync(directory, { recursive: true, force: true });
    await cluster.dispose();
  });

  async function typeRecipe(word: string): Promise<void> {
    const recipe = MANUAL.split('```').find((block) => block.startsWith('sh\n') && block.includes(word))!;
    const script = recipe
      .slice('sh\n'.length)
      .replaceAll('bin/shiplog', '"$LAUNCHER"')
      .replace('http://localhost:4455', staging.url);
    const env = { ...process.env, LAUNCHER, SHIPLOG_URL: production.url };
    await promisify(execFile)('sh', ['-ec', script], { cwd: directory, env });
  }

  /** Returns the last line of the response. */
  async function importInStaging(text: string): Promise<Record<string, unknown>> {
    const response = await fetch(`${staging.url}/import`, { method: 'POST', body: text });
    return JSON.parse((await response.text()).trimEnd().split('\n').at(-1)!);
  }

  it('renames a prefix, as the manual says', async () => {
    await fill(production, LARGE, 'shop/');
    const expected = await contentsOf(production, 'shop/');
    expect((await rowsOf(production)).filter((row) => row.includes('-page-'))).to.have.length.above(20);
    await typeRecipe('store/');
    expect(await contentsOf(production, 'store/')).to.deep.equal(expected);
    expect((await contentsOf(production, 'shop/')).flat()).to.deep.equal([]);
  });

  it('fills staging without some keys, as the manual says', async () => {
    await fill(production, LARGE);
    await fill(production, LARGE, 'redis/', 'session:');
    await typeRecipe('STAGING');
    expect(await contentsOf(staging)).to.deep.equal(await contentsOf(production));
    expect((await rowsOf(staging)).join()).not.to.include('session:');
  });

  it('is refused for each large collection with an edited or removed page, also over an earlier copy', async () => {
    await fill(production, LARGE);
    const rows = await rowsOf(production);
    const inputs = [
      rows.join('\n').replaceAll('@example.com', '@example.org'),
      rows.join('\n').replaceAll('u1000@example.com', 'nobody'),
      rows.filter((row) => !row.includes('u1000@')).join('\n'),
    ];
    for (const earlier of [[], rows]) {
      if (earlier.length > 0) expect(await importInStaging(earlier.join('\n'))).to.include({ type: 'done' });
      const expected = await contentsOf(staging);
      for (const input of inputs) {
        expect(await importInStaging(input)).to.deep.include({
          damaged: TYPES.map((type) => `redis/0/${type}`),
        });
      }
      expect(await contentsOf(staging)).to.deep.equal(expected);
    }
  });

  it('is applied to small collections, also in the layout of jq', async () => {
    await fill(production, SMALL);
    const scrub = (text: string): string => text.replaceAll('@example.com', '@staging.invalid');
    const expected = (await contentsOf(production)).map((items) => items.map(scrub));
    const input = scrub((await rowsOf(production)).join('\n'));
    for (const text of [input, input.replaceAll('\\n', '')]) {
      expect(await importInStaging(text)).to.include({ type: 'done' });
      expect(await contentsOf(staging)).to.deep.equal(expected);
    }
  });

  it('is refused for a small collection that now has a member twice, also under a long name', async () => {
    await fill(production, SMALL);
    await call(production, [['sadd', 'x'.repeat(2_000), 'u1@example.com', 'u2@example.com']]);
    const input = (await rowsOf(production)).join('\n');
    await importInStaging(input);
    const { damaged, detail, message = detail } = await importInStaging(input.replaceAll(/u\d@/g, 'nobody@'));
    expect(String(damaged)).to.match(
      /^redis\/0\/hash,redis\/0\/set,redis\/0\/zset,redis\/0\/~shiplog-long\/\w+$/,
    );
    expect(message).to.include('no name may stand twice');
    expect((await contentsOf(staging))[TYPES.indexOf('set')]).to.include('u1@example.com');
  });

  it('keeps every byte of a stream with a consumer group, if nothing was edited', async () => {
    await fill(production, SMALL);
    await call(production, [
      ['xgroup', 'create', 'stream', 'workers', '0'],
      ['xreadgroup', 'group', 'workers', 'ann', 'streams', 'stream', '>'],
      ['xack', 'stream', 'workers', '1-0'],
    ]);
    await importInStaging((await rowsOf(production)).join('\n'));
    const stored = await production.get('redis/0/stream');
    expect(stored).to.include('"groups"');
    expect(await staging.get('redis/0/stream')).to.equal(stored);
  });
});

/** Writes a collection of each type, whose name is the type after `namePrefix`. */
async function fill(node: NodeProcess, count: number, prefix = 'redis/', namePrefix = ''): Promise<void> {
  const members = Array.from({ length: count }, (_, index) => `u${index}@example.com`);
  const commands = [
    ['hset', `${namePrefix}hash`, ...members.flatMap((member) => [member, 'yes'])],
    ['rpush', `${namePrefix}list`, ...members],
    ['sadd', `${namePrefix}set`, ...members],
    ['zadd', `${namePrefix}zset`, ...members.flatMap((member, index) => [String(index), member])],
    ...members.map((member, index) => ['xadd', `${namePrefix}stream`, `${index + 1}-0`, 'to', member]),
  ];
  expect((await call(node, commands, prefix)).filter((reply) => reply.startsWith('-'))).to.deep.equal([]);
}

/** Returns the strings of each collection, in the order of `TYPES`. */
async function contentsOf(node: NodeProcess, prefix = 'redis/'): Promise<string[][]> {
  const commands = [
    ['hgetall', 'hash'],
    ['lrange', 'list', '0', '-1'],
    ['smembers', 'set'],
    ['xrange', 'stream', '-', '+'],
    ['zrange', 'zset', '0', '-1', 'withscores'],
  ];
  const replies = await call(node, commands, prefix);
  expect(replies.filter((reply) => reply.startsWith('-'))).to.deep.equal([]);
  return replies.map((reply) => reply.split('\r\n').filter((line) => /^[^*$]/.test(line)));
}

/** A new gateway has nothing in its caches. */
async function call(node: NodeProcess, commands: readonly string[][], prefix = 'redis/'): Promise<string[]> {
  await using gateway = await startLocalGateway([node], { prefix });
  using wire = new Wire(gateway.port);
  return await wire.pipeline(commands);
}

/** Returns the lines of an export, without its header and footer. */
async function rowsOf(node: NodeProcess): Promise<string[]> {
  return (await node.request('GET', '/export')).body.trimEnd().split('\n').slice(1, -1);
}
