import { mkdtemp, readFile, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { typeMarkOf } from '../../../lib/protocol/collection-mark.ts';
import { type FakeNode, answerProblem, startFakeNode, tableRoute } from '../../client/admin/fake-node.ts';
import { collectionOf } from '../../support/paged-collection.ts';
import { type Finished, shiplog } from '../shiplog-process.ts';

const HASHED_KEY = `redis/0/~shiplog-long/${'a'.repeat(64)}`;

describe('shiplog edit (slow)', () => {
  let node: FakeNode;
  let table: Map<string, string>;
  let conditions: (string | undefined)[];
  let isTaken: boolean;
  let directory: string;

  beforeEach(async () => {
    table = new Map();
    conditions = [];
    isTaken = false;
    directory = await mkdtemp(join(tmpdir(), 'shiplog-edit-test-'));
    const route = tableRoute({ table });
    node = await startFakeNode((request, response, body) => {
      if (request.method === 'POST') {
        conditions.push(request.headers['if-match'] ?? request.headers['if-none-match']);
      }
      if (isTaken && request.method === 'POST') answerProblem(response, 412, 'precondition-failed');
      else route(request, response, body);
    });
  });
  afterEach(async () => {
    await node.close();
    await rm(directory, { recursive: true });
  });

  /** `script`: what the editor does with its file, "$1". */
  function edit(key: string, script: string, ...flags: string[]): Promise<Finished> {
    return shiplog(['edit', key, '--url', node.url, ...flags], {
      variables: { TMPDIR: directory, VISUAL: '', EDITOR: `f() { ${script}; }; f` },
    });
  }

  it('writes what the editor saved, on the condition that the key is as it was, and leaves no file', async () => {
    table.set('app.json', '{"a":1}');
    const { code, stderr } = await edit(
      'app.json',
      'text=$(sed s/1/2/ "$1"); echo "$text" >"$1"; ls -l "$1" >&2',
    );
    expect(stderr)
      .to.match(/^-rw-------[ @.].*\.json\n/)
      .and.to.include('✓ OK, "app.json" written at');
    expect(code).to.equal(0);
    expect(table.get('app.json'), 'without the line end that the editor has added').to.equal('{"a":2}');
    expect(conditions).to.have.length(1);
    expect(conditions[0]).to.match(/^"1\.c04d-\d+"$/);
    expect(await readdir(directory)).to.deep.equal([]);
  });

  it('refuses the root of a large collection', async () => {
    table.set('big', collectionOf('big', ['a']).root.value);
    const { stderr } = await edit('big', 'echo text >"$1"');
    expect(stderr).to.include('"big" belongs to a large collection');
    expect(conditions).to.deep.equal([]);
  });

  it('refuses a small list', async () => {
    table.set('jobs', `${typeMarkOf('list')}[\n"a"\n]}`);
    expect((await edit('jobs', 'echo text >"$1"')).stderr).to.include('"jobs" is a list');
    expect(conditions).to.deep.equal([]);
  });

  it('changes a field of a small hash, but refuses an edit that damages it', async () => {
    const stored = `${typeMarkOf('hash')}[\n["visits","7"]\n]}`;
    table.set('user', stored);
    const replaceBy = (text: string): Promise<Finished> =>
      edit('user', `text=$(sed 's/"7"/${text}/' "$1"); echo "$text" >"$1"`);
    const { code, stderr } = await replaceBy('8');
    expect(stderr).to.include('no longer a valid hash').and.to.include('Your text is in');
    expect(code).not.to.equal(0);
    expect(conditions).to.deep.equal([]);
    await replaceBy('"8"');
    expect(table.get('user')).to.equal(stored.replace('"7"', '"8"'));
  });

  it('refuses a list whose key is stored under its hash', async () => {
    table.set(HASHED_KEY, `"name"\n${typeMarkOf('list')}[\n"a"\n]}`);
    expect((await edit(HASHED_KEY, 'echo text >"$1"')).stderr).to.include('is a list');
    expect(conditions).to.deep.equal([]);
  });

  it('warns if it has written an edit after which a gateway finds no hash', async () => {
    const stored = `${typeMarkOf('hash')}[\n["visits","7"]\n]}`;
    table.set('user', stored);
    table.set(HASHED_KEY, `"name"\n${stored}`);
    const stderrOf = async (key: string, change: string): Promise<string> =>
      (await edit(key, `text=$(sed '${change}' "$1"); echo "$text" >"$1"`)).stderr;
    expect(await stderrOf('user', 's/hash/hush/')).to.match(
      /shiplog undo --key user --to \S+ --until 1\.c04d-/,
    );
    expect(await stderrOf(HASHED_KEY, 's/"7"/"8"/')).not.to.include('shiplog undo');
    expect(await stderrOf(HASHED_KEY, 's/hash/hush/')).to.include('is no longer a valid hash');
    expect(conditions).to.have.length(3);
  });

  it('keeps a hash whose white space has changed, and refuses damage behind a hashed key too', async () => {
    const stored = `${typeMarkOf('hash')}[\n["visits","7"]\n]}`;
    table.set('user', stored);
    table.set(HASHED_KEY, `"name"\n${stored}`);
    await edit('user', `text=$(sed 's/^{/{ /; s/"7"/ "8"/' "$1"); echo "$text" >"$1"`);
    expect(table.get('user')).to.equal(stored.replace('"7"', '"8"'));
    const { stderr } = await edit(HASHED_KEY, `text=$(sed 's/"7"/7/' "$1"); echo "$text" >"$1"`);
    expect(stderr).to.include('no longer a valid hash, so nothing was written');
    expect(conditions).to.have.length(1);
  });

  it('suggests an undo with the same node and token', async () => {
    const tokenFile = join(directory, 'token');
    await writeFile(tokenFile, 'a'.repeat(32), { mode: 0o600 });
    table.set('user', `${typeMarkOf('hash')}[\n["visits","7"]\n]}`);
    const { stderr } = await edit('user', 'echo text >"$1"', '--token-file', tokenFile);
    expect(stderr).to.include(`--url ${node.url} --token-file ${tokenFile}`);
  });

  it('makes a key that is missing, and keeps the last line end of a value that had one', async () => {
    expect((await edit('new', 'echo text >"$1"')).code).to.equal(0);
    expect(table.get('new')).to.equal('text');
    expect(conditions).to.deep.equal(['*']);
    table.set('lines', 'a\n');
    expect((await edit('lines', 'echo b >>"$1"')).code).to.equal(0);
    expect(table.get('lines')).to.equal('a\nb\n');
  });

  it('writes nothing where nothing was changed', async () => {
    table.set('k', 'v');
    const { code, stderr } = await edit('k', 'true');
    expect(stderr).to.include('nothing was written');
    expect(code).to.equal(0);
    expect(conditions).to.deep.equal([]);
  });

  it('keeps the text after a concurrent write, an editor failure, or invalid UTF-8', async () => {
    table.set('k', 'v');
    isTaken = true;
    for (const [script, message, kept] of [
      ['echo mine >"$1"', /"k" was changed meanwhile/, 'mine\n'],
      ['echo mine >"$1"; return 3', /the editor .* ended with exit code 3/, 'mine\n'],
      ['printf "\\377" >"$1"', /is not UTF-8 text/, '\uFFFD'],
    ] as const) {
      const { code, stderr } = await edit('k', script);
      expect(stderr).to.match(message);
      expect(code).to.equal(1);
      const file = /Your text is in (.*)/.exec(stderr)![1]!;
      expect(await readFile(file, 'utf8')).to.equal(kept);
    }
    expect(table.get('k')).to.equal('v');
  });
});
