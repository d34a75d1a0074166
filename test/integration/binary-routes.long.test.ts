/** Values of any bytes on all routes of a real primary and its replica. */
import { isUtf8 } from 'node:buffer';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { KIB, LIMITS } from '../../lib/base/limits.ts';
import { ByteCalls, type Line, linesIn, memberOf, positionOf } from '../support/byte-calls.ts';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';
import { ANY_CHARACTER } from '../support/any-character.ts';

const BINARY = Buffer.from([0xff, 0x00, 0xfe]);
const AS_JSON = { accept: 'application/json' };

/** Decoders damage these sequences: a surrogate, an overlong zero, a cut character, a BOM, and U+FFFD. */
const TRAPS = ['eda080', 'c080', 'f09f90', 'efbbbf', 'efbfbd', '00', '0d0a', '225c'];
const piece = fc.oneof(
  fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes)),
  fc.string({ unit: ANY_CHARACTER }).map((text) => Buffer.from(text)),
  fc.constantFrom(...TRAPS).map((hex) => Buffer.from(hex, 'hex')),
);
/** The longer values pass the sizes at which a node changes how it copies, forwards and sends them. */
const anyValue = fc
  .tuple(fc.constantFrom(0, 0, 0, 0, 600, 70 * KIB), fc.array(piece, { maxLength: 3 }))
  .map(([padding, pieces]) => Buffer.concat([Buffer.alloc(padding, 'x'), ...pieces]));

describe('binary values', () => {
  let cluster: TestCluster;
  let nodes: readonly [primary: NodeProcess, replica: NodeProcess];
  let primary: ByteCalls;

  before(async () => {
    cluster = await TestCluster.create();
    nodes = await cluster.startPair();
    primary = new ByteCalls(nodes[0]);
  });
  after(() => cluster.dispose());

  /** On a busy machine, the replica falls out of step now and then, and writes no longer wait for it. */
  const untilReplicated = (): Promise<void> => nodes[1].caughtUpWith(nodes[0]);

  /** Each of these writes a value in its own way. */
  const WRITES: Readonly<Record<string, (node: ByteCalls, key: string, value: Buffer) => Promise<unknown>>> =
    {
      plain: (node, key, value) => node.set(key, value),
      local: (node, key, value) => node.set(key, value, '?ack=local'),
      memory: (node, key, value) => node.set(key, value, '?ack=memory'),
      timed: (node, key, value) => node.set(key, value, '?ttl=1h'),
      keeping: (node, key, value) => node.set(key, value, '?ttl=keep'),
      conditional: (node, key, body) =>
        node.ok('PUT', `/set/${key}`, {
          body,
          headers: { 'if-none-match': '*', 'content-type': 'image/png' },
        }),
      idempotent: (node, key, body) =>
        node.ok('PUT', `/set/${key}`, { body, headers: { 'idempotency-key': key } }),
      batch: (node, key, value) =>
        node.ok('POST', '/batch', {
          body: JSON.stringify({ operations: [{ set: key, base64: value.toString('base64') }] }),
        }),
      import: (_node, key, value) =>
        primary.ok('POST', '/import', { body: JSON.stringify({ key, ...memberOf(value) }) }),
      touched: async (node, key, value) => {
        await node.set(key, value);
        await node.ok('POST', `/touch/${key}?ttl=1h`);
      },
    };

  /** Each of these returns the entries of all `keys`, which are those with the prefix. */
  function readsOf(
    node: ByteCalls,
    prefix: string,
    keys: readonly string[],
    after: string,
  ): Record<string, () => Promise<unknown>> {
    const query = `prefix=${prefix}&bytes=base64`;
    return {
      mget: async () =>
        (await node.lines('POST', '/mget?bytes=base64', { body: JSON.stringify({ keys }) }))[0]!['values'],
      keys: async () =>
        (await node.lines('GET', `/keys?${query}&values=true`, { headers: AS_JSON }))[0]!['keys'],
      export: () => node.lines('GET', `/export?prefix=${prefix}`),
      // The touched key has two changes.
      watch: () => node.lines('GET', `/watch?${query}&after=${after}&limit=${keys.length + 1}`),
      initial: () => node.lines('GET', `/watch?${query}&initial=true&limit=${keys.length}`),
    };
  }

  it('come back the same from every call, however they were written', async () => {
    const anyNode = fc
      .tuple(fc.constantFrom(0, 1), fc.constantFrom('fast path', 'Koa'))
      .map(([index, way]) => new ByteCalls(nodes[index], way));
    let round = 0;
    const property = fc.asyncProperty(
      anyValue,
      anyValue,
      anyNode,
      anyNode,
      async (value, other, writer, reader) => {
        const prefix = `round${(round += 1)}/`;
        const keys = Object.keys(WRITES).map((name) => prefix + name);
        const before = await primary.set('mark', BINARY);
        for (const [name, write] of Object.entries(WRITES)) await write(writer, prefix + name, value);
        const written = await primary.set('mark', BINARY);
        await untilReplicated();

        const expected = Object.fromEntries(keys.map((key) => [key, memberOf(value)]));
        for (const [name, read] of Object.entries(readsOf(reader, prefix, keys, before))) {
          expect(membersByKey((await read()) as Line[]), name).to.deep.equal(expected);
        }
        for (const key of keys) await expectValue(reader, key, value);

        // The reads have put the row into the cache, where this write replaces it.
        const key = `${prefix}plain`;
        await writer.set(key, other);
        await untilReplicated();
        await expectValue(reader, key, other);
        const history = await reader.lines('GET', `/history/${key}?bytes=base64&limit=2`);
        expect(history.filter(({ type }) => type === 'set').map(memberIn)).to.deep.equal(
          [other, value].map(memberOf),
        );

        const undo = (await primary.lines('POST', `/undo?key=${key}&to=${written}`)).at(-1)!;
        expect(undo['counts']).to.include({ [value.equals(other) ? 'unchanged' : 'reverted']: 1 });
        await untilReplicated();
        await expectValue(reader, key, value);
      },
    );
    // The examples are values of one size that only the kind tells apart, or that decode to the same string.
    const pairs = [
      ['ff', '61'],
      ['61', 'ff'],
      ['ff', 'fe'],
      ['ff', 'ff'],
    ];
    await fc.assert(property, {
      numRuns: 20,
      endOnFailure: true,
      examples: pairs.map(([value, other], index): [Buffer, Buffer, ByteCalls, ByteCalls] => {
        const node = new ByteCalls(nodes[index % 2]!, index < 2 ? 'fast path' : 'Koa');
        return [Buffer.from(value!, 'hex'), Buffer.from(other!, 'hex'), node, node];
      }),
    });
  });

  for (const way of ['fast path', 'Koa'] as const) {
    describe(`through ${way === 'Koa' ? way : 'the fast path'}`, () => {
      let node: ByteCalls;
      let position: string;

      before(async () => {
        node = new ByteCalls(nodes[1], way);
        await node.set('logo/a', Buffer.from('text'));
        position = await node.set('logo/b', BINARY, '?ttl=1h');
        await untilReplicated();
      });

      it('have a length, a deadline, and an ETag that is the same for all clients', async () => {
        const etag = `"${position}"`;
        for (const accept of ['*/*', 'image/png', 'application/json, text/plain, */*']) {
          const head = await node.ok('HEAD', '/get/logo/b', { headers: { accept } });
          expect(head.headers).to.include({
            etag,
            'content-length': '3',
            'content-type': 'application/octet-stream',
          });
          expect(head.headers).to.have.property('shiplog-expires');
          const again = await node.send('GET', '/get/logo/b', { headers: { accept, 'if-none-match': etag } });
          expect([again.status, again.headers.etag]).to.deep.equal([304, etag]);
        }
      });

      it('are refused with the name of the key to a client that expects text', async () => {
        for (const [method, target, options] of [
          ['GET', '/get/logo/b', { headers: AS_JSON }],
          ['GET', '/get/logo/b', { headers: { accept: 'text/plain', 'if-none-match': '*' } }],
          ['POST', '/mget', { body: '{"keys":["logo/a","logo/b"]}' }],
          ['GET', '/keys?prefix=logo/&values=true', { headers: AS_JSON }],
          ['GET', '/history/logo/b', {}],
        ] as const) {
          const [problem] = linesIn(await node.send(method, target, options));
          expect(problem, target).to.include({ status: 406, code: 'binary-value', key: 'logo/b' });
        }
        expect((await node.ok('GET', '/keys?prefix=logo/')).body.toString()).to.equal('logo/a\nlogo/b\n');
      });

      it('are refused in a body that claims to be text', async () => {
        for (const type of ['text/plain', 'application/json', 'application/x-www-form-urlencoded']) {
          const [problem] = linesIn(
            await node.send('PUT', '/set/claimed', { body: BINARY, headers: { 'content-type': type } }),
          );
          expect(problem).to.include({ code: 'bad-utf8' });
          expect(problem!['detail']).to.include('application/octet-stream');
        }
      });
    });
  }

  it('are never served as a page, whatever type they were stored with', async () => {
    const page = Buffer.from('<!doctype html><script>alert(1)</script>');
    for (const [body, type] of [
      [page, 'text/plain; charset=utf-8'],
      [Buffer.concat([page, BINARY]), 'application/octet-stream'],
    ] as const) {
      await primary.ok('PUT', '/set/page.html', {
        body,
        headers: { 'content-type': 'application/xhtml+xml' },
      });
      const { headers } = await primary.ok('GET', '/get/page.html', {
        headers: { accept: 'text/html,*/*;q=0.8' },
      });
      expect(headers).to.include({ 'content-type': type, 'x-content-type-options': 'nosniff' });
    }
  });

  it('end a watch for text after the changes before them', async () => {
    const target = `/watch?prefix=feed/&after=${await primary.set('mark', BINARY)}`;
    const position = await primary.set('feed/a', Buffer.from('text'));
    await primary.set('feed/b', BINARY);
    const problem = { status: 406, code: 'binary-value', key: 'feed/b' };

    const lines = await primary.lines('GET', target);
    expect(lines.at(-2)).to.deep.equal({ key: 'feed/a', value: 'text', position });
    expect(lines.at(-1)).to.include(problem);
    expect((await primary.lines('GET', '/watch?prefix=feed/&initial=true')).at(-1)).to.include(problem);
    const events = await primary.ok('GET', target, { headers: { accept: 'text/event-stream' } });
    expect(events.body.toString()).to.match(/event: problem\ndata: .*"binary-value".*\n\n$/);
    expect((await primary.lines('GET', `${target}&values=false&limit=2`)).at(-1)).to.have.keys(
      'key',
      'position',
    );
  });

  it('end a history for text after the later writes', async () => {
    await primary.set('mixed', BINARY);
    await primary.set('mixed', Buffer.from('text'));
    const lines = (await primary.lines('GET', '/history/mixed')).filter(({ type }) => type !== 'progress');
    expect(lines.map(({ value, code }) => value ?? code)).to.deep.equal(['text', 'binary-value']);
  });

  it('are samples of an undo only on request', async () => {
    const long = Buffer.alloc(151, 0xff);
    const target = `/undo?key=sampled&dry-run=true&to=${await primary.set('sampled', long)}`;
    await primary.set('sampled', Buffer.from('text'));
    expect((await primary.lines('POST', target)).at(-1)).to.deep.include({ type: 'done', samples: [] });
    const old = { base64: long.toString('base64', 0, 150), isTruncated: true };
    expect((await primary.lines('POST', `${target}&bytes=base64`)).at(-1)!['samples']).to.deep.equal([
      { key: 'sampled', outcome: 'reverted', current: { value: 'text' }, old },
    ]);
  });

  it('tell a retry from another write, even if both decode to the same string', async () => {
    for (const search of ['', '?ttl=keep']) {
      const headers = { 'idempotency-key': `once${search}` };
      const send = (byte: number) =>
        primary.send('PUT', `/set/once${search}`, { headers, body: Buffer.of(byte) });
      const first = await send(0xff);
      const retry = await send(0xff);
      expect([positionOf(retry), retry.headers['shiplog-replayed']]).to.deep.equal([
        positionOf(first),
        'true',
      ]);
      expect((await send(0xfe)).status).to.equal(422);
    }
  });

  it('are no numbers', async () => {
    await primary.set('count', Buffer.from([0x31, 0xff]));
    expect(linesIn(await primary.send('POST', '/incr/count'))[0]).to.include({ code: 'not-a-number' });
  });

  it('have no encoding but base64', async () => {
    for (const [method, target] of [
      ['POST', '/mget?'],
      ['GET', '/keys?'],
      ['GET', '/watch?'],
      ['GET', '/history/k?'],
      ['POST', '/undo?key=k&to=1s+ago&'],
    ] as const) {
      const [problem] = linesIn(await primary.send(method, `${target}bytes=hex`));
      expect(problem!['detail'], target).to.equal('bytes is "hex", expected base64');
    }
  });

  it('are not written from base64 that is malformed or too long', async () => {
    const tooLong = Buffer.alloc(LIMITS.valueBytesMax + 1, 0xff).toString('base64');
    for (const [fields, detail] of [
      [{ base64: '/w' }, 'malformed'],
      [{ base64: '_w==' }, 'malformed'],
      [{ base64: '/w==\n' }, 'malformed'],
      [{ base64: '/w==/w==' }, 'malformed'],
      [{ base64: null }, 'is null'],
      [{ base64: '/w==', value: 'a' }, 'both there'],
      [{ base64: tooLong }, `${LIMITS.valueBytesMax + 1} bytes`],
    ] as const) {
      for (const [target, document] of [
        ['/batch', { operations: [{ set: 'refused', ...fields }] }],
        ['/import', { key: 'refused', ...fields }],
      ] as const) {
        const answer = await primary.send('POST', target, { body: JSON.stringify(document) });
        expect(linesIn(answer).at(-1), target).to.have.property('code');
        expect(answer.body.toString()).to.include(detail).and.to.include('base64');
      }
    }
    expect((await primary.send('GET', '/get/refused')).status).to.equal(404);
  });
});

async function expectValue(node: ByteCalls, key: string, value: Buffer): Promise<void> {
  const { headers, body } = await node.ok('GET', `/get/${key}`);
  expect(body.toString('hex'), key).to.equal(value.toString('hex'));
  expect(headers['content-type'], key).to.equal(
    isUtf8(value) ? 'text/plain; charset=utf-8' : 'application/octet-stream',
  );
}

/** Returns the last value of each key in the lines. Lines without a key are skipped. */
function membersByKey(lines: readonly Line[]): Record<string, Line> {
  return Object.fromEntries(
    lines.filter((line) => 'key' in line).map((line) => [line['key'] as string, memberIn(line)]),
  );
}

function memberIn(line: Line): Line {
  return Object.fromEntries(Object.entries(line).filter(([name]) => name === 'value' || name === 'base64'));
}
