/** These tests run `set` in this process. `edit` shares its check, and has tests of its own. */
import { Readable } from 'node:stream';
import { expect } from 'chai';
import { Command } from 'commander';
import { addSetCommand } from '../../../lib/cli/commands/set.ts';
import { typeMarkOf } from '../../../lib/protocol/collection-mark.ts';
import { type FakeNode, startFakeNode, tableRoute } from '../../client/admin/fake-node.ts';
import { collectionOf } from '../../support/paged-collection.ts';
import { createTestContext } from '../../cli/test-context.ts';

const HASHED_KEY = `redis/0/~shiplog-long/${'a'.repeat(64)}`;
const STORED = {
  hash: `${typeMarkOf('hash')}[\n["name","Zoë"],\n["token",{"base64":"/wA="}]\n]}`,
  set: `${typeMarkOf('set')}[\n"red",\n"blue"\n]}`,
  zset: `${typeMarkOf('zset')}[\n["ann",1.5],\n["bob","inf"]\n]}`,
  list: `${typeMarkOf('list')}[\n"né",\n"né",\n{"base64":"/wA="}\n]}`,
  stream: `${typeMarkOf('stream')}[\n["9-0","event","né"],\n["10-0","event","b"]\n],"lastId":"11-0"}`,
};
const WITH_GROUP =
  `${typeMarkOf('stream')}[\n["Zoë",7,7,2,"8-0"],\n["8-0","Zoë",7,1],\n["9-0","Zoë",7,3],\n["9-0","event","né"]\n],` +
  '"groupLines":3,"topId":"11-0","entriesAdded":4,"maxDeletedId":"8-0","groups":[["équipe","9-0",null,1,2]]}';

describe('set of a Redis collection', () => {
  const table = new Map<string, string>();
  let node: FakeNode;

  before(async () => {
    node = await startFakeNode(tableRoute({ table }));
  });
  after(() => node.close());
  beforeEach(() => table.clear());

  /** Pipes the text into the command, and returns what the node then holds. */
  async function set(text: string, key = 'k'): Promise<string | undefined> {
    const context = createTestContext({ SHIPLOG_URL: node.url });
    const program = new Command('shiplog').exitOverride();
    addSetCommand(program, { ...context, stdin: Readable.from([Buffer.from(text)]) });
    try {
      await program.parseAsync(['set', key, '-'], { from: 'user' });
    } finally {
      await context.environment.transport.close();
    }
    return table.get(key);
  }

  for (const [type, stored] of Object.entries(STORED)) {
    it(`keeps a ${type} in any layout of its JSON`, async () => {
      const document = JSON.parse(stored) as object;
      const sorted = Object.fromEntries(Object.entries(document).toReversed());
      for (const text of [
        stored,
        `${JSON.stringify(document)}\n`,
        `${JSON.stringify(sorted, null, 2)}\n`,
        ` ${stored.replaceAll('\n', '\r\n').replaceAll('é', '\\u00e9')}`,
      ]) {
        expect(await set(text), text).to.equal(stored);
      }
    });
  }

  it('keeps the consumer groups of a stream in any layout of its JSON', async () => {
    const document = JSON.parse(WITH_GROUP) as object;
    const sorted = Object.fromEntries(
      Object.entries(document).sort(([one], [other]) => (one < other ? -1 : 1)),
    );
    for (const text of [
      WITH_GROUP,
      `${JSON.stringify(document)}\n`,
      `${JSON.stringify(sorted, null, 2)}\n`,
      ` ${WITH_GROUP.replaceAll('\n', '\r\n').replaceAll('é', '\\u00e9')}`,
    ]) {
      expect(await set(text), text).to.equal(WITH_GROUP);
    }
  });

  for (const [flaw, part, replacement] of [
    ['lacks a line', '["8-0","Zoë",7,1],\n', ''],
    ['has a pending entry of no consumer', '"9-0","Zoë"', '"9-0","ann"'],
    ['has a pending entry twice', '"9-0","Zoë"', '"8-0","Zoë"'],
    ['has a last id above 64 bits', '"9-0",null', '"99999999999999999999-0",null'],
  ] as const) {
    it(`refuses a stream whose group ${flaw}`, async () => {
      const error = await set(WITH_GROUP.replace(part, replacement)).catch(String);
      expect(error).to.include('the lines of its consumer groups come first');
      expect(table.size).to.equal(0);
    });
  }

  it('keeps the name before a collection whose key is stored under its hash', async () => {
    const text = `"name"\n${JSON.stringify(JSON.parse(STORED.list))}\n`;
    expect(await set(text, HASHED_KEY)).to.equal(`"name"\n${STORED.list}`);
  });

  for (const [fault, text] of Object.entries({
    'a list that is cut off': STORED.list.slice(0, -2),
    'a list without elements': `${typeMarkOf('list')}[]}`,
    'a list with a number': `${typeMarkOf('list')}[1]}`,
    'a list with a further field': `${typeMarkOf('list')}["a"],"more":1}`,
    'a set with a member twice': `{ ${typeMarkOf('set').slice(1)} ["a", "a"] }`,
    'a hash with a number': `${typeMarkOf('hash')}[["visits",8]]}`,
    'a stream without its last id': `${typeMarkOf('stream')}[["1-0","a","b"]]}`,
    'a stream whose ids fall': STORED.stream.replace('10-0', '8-0'),
    'a stream beyond its last id': STORED.stream.replace('11-0', '9-5'),
    'a root in another layout': JSON.stringify(JSON.parse(collectionOf('k', ['a']).root.value), null, 2),
  })) {
    it(`refuses ${fault}`, async () => {
      expect(await set(text).catch(String)).to.match(/no longer a valid \w+, so nothing was written/);
      expect(table.size).to.equal(0);
    });
  }

  it('writes a root, and a text that only mentions a collection, as they are', async () => {
    const { root } = collectionOf('k', ['a']);
    for (const text of [root.value, `{ "copy": ${STORED.set} }`, typeMarkOf('string') + STORED.set]) {
      expect(await set(text)).to.equal(text);
    }
  });
});
