import { Readable } from 'node:stream';
import { expect } from 'chai';
import { spy } from 'sinon';
import { messageOf } from '../../../lib/base/errors.ts';
import { KIB, LIMITS, MIB } from '../../../lib/base/limits.ts';
import { BoundedImports } from '../../../lib/tools/import/bounded-imports.ts';
import type { NamedFormat } from '../../../lib/tools/import/import-records.ts';
import { ImportSource } from '../../../lib/tools/import/import-source.ts';
import { ImportedKeys } from '../../../lib/tools/import/imported-keys.ts';
import type { BoundStatus } from '../../../lib/protocol/eviction-bound.ts';

const FIRST = '{"key":"a","value":"1"}';

describe('the limits of an import', () => {
  /** Each input is its start, and then the repeated text until the given size, which the import must not reach. */
  const endless: Readonly<
    Record<
      string,
      readonly [start: string, repeated: string, bytes: number, error: RegExp, format?: NamedFormat]
    >
  > = {
    'nesting in an array': [`[${FIRST},`, '[', MIB, /^record 2: it has more than 64 levels/],
    'nesting in an object': ['{"a":"1","b":', '{"c":', MIB, /^record 2: it has more than 64 levels/],
    'nesting in an export of etcd': [
      '{"kvs":[{"key":"YQ==","value":"MQ=="},',
      '[',
      MIB,
      /^record 2: it has/,
      'etcd',
    ],
    'elements in a record': [`[${FIRST},{"b":[`, '0,', MIB, /^record 2: it has more than 100000 fields/],
    'text in a record (slow)': [`[${FIRST},{"b":"`, 'x', 100 * MIB, /^record 2: it has more than \d+ bytes/],
    'empty cells in CSV (slow)': ['key,value\na,1\nb,2', ',', 20 * MIB, /Max Record Size.* at line 3$/],
    'text between tabs (slow)': [
      'key\tvalue\r\na\t1\r\n\r\n\r\nb\t',
      'x',
      20 * MIB,
      /Max Record Size.* at line 5$/,
    ],
  };
  for (const [title, [start, repeated, bytes, error, format]] of Object.entries(endless)) {
    it(`stop at endless ${title}, and name the place`, async () => {
      const { text, failure } = await read(repeating(start, repeated, bytes), format);
      expect(failure).to.match(error);
      expect(text).to.equal(`${FIRST}\n`);
    });
  }

  it('stop at endless white space', async () => {
    expect((await read(repeating('', ' ', 20 * MIB))).failure).to.include('bytes of white space');
  });

  it('stop at a row with too many cells and quotation marks between tabs', async () => {
    const { failure } = await read([Buffer.from(`key\tvalue\na\t1\nb${'\t3"'.repeat(20_000)}\n`)]);
    expect(failure).to.include('line 3 of the table has too many cells');
  });

  it('show only the start of a huge cell', async () => {
    for (const table of [`key,value,${'x'.repeat(10 * KIB)}\n`, `key,value\na,${'x'.repeat(10 * KIB)}"\n`]) {
      expect((await read([Buffer.from(table)])).failure).to.have.length.below(KIB);
    }
  });

  it('allow many records, and a row that a spreadsheet has padded', async () => {
    const records = Array.from({ length: 50_000 }, () => FIRST);
    expect((await read([Buffer.from(`[${records.join()}]`)])).text).to.equal(`${records.join('\n')}\n`);
    const padded = await read([Buffer.from(`key,value\na,1${','.repeat(16_382)}\n`)]);
    expect(padded).to.deep.equal({ text: `${FIRST}\n`, failure: undefined });
  });

  it('allow the largest value in a table (slow)', async () => {
    const value = 'x'.repeat(LIMITS.valueBytesMax);
    const { text } = await read([Buffer.from('key\tvalue\n'), Buffer.from(`a\t${value}\n`)]);
    expect(JSON.parse(text).value).to.have.length(value.length);
  });

  it('allow millions of quotation marks in one value (slow)', async () => {
    const value = '"'.repeat(6_000_000);
    for (const [content, format] of [
      [`key\tvalue\na\t"${value}${value}"\n`, undefined],
      [`a="${value.replaceAll('"', '\\"')}"\n`, 'dotenv'],
    ] as const) {
      const { text, failure } = await read([Buffer.from(content)], format);
      expect(failure).to.equal(undefined);
      expect(JSON.parse(text).value === value).to.equal(true);
    }
  });

  it('keep the command from parsing a deep JSON line on its way to the node', async () => {
    const lines = Readable.from([Buffer.from(`{"key":${'['.repeat(50_000)}${']'.repeat(50_000)}}\n`)]);
    const bounds = [{ prefix: 'a', boundBytes: 1, usedBytes: 0 } as BoundStatus];
    const parse = spy(JSON, 'parse');
    try {
      await Readable.from(
        new BoundedImports().measuring(new ImportedKeys().noting(lines), async () => bounds),
      ).toArray();
    } finally {
      parse.restore();
    }
    expect(Math.max(...parse.args.map(([text]) => text.length))).to.be.within(1, 10 * KIB);
  });
});

function* repeating(start: string, repeated: string, bytes: number): Generator<Buffer, never> {
  const chunk = Buffer.from(repeated.repeat(64 * KIB));
  yield Buffer.from(start);
  for (let sent = 0; sent < bytes; sent += chunk.length) yield chunk;
  throw new Error('the import has read too much');
}

async function read(
  chunks: Iterable<Buffer>,
  format?: NamedFormat,
): Promise<{ text: string; failure: string | undefined }> {
  const bytes = (async function* () {
    yield* chunks;
  })();
  let text = '';
  try {
    for await (const chunk of new ImportSource({ bytes, file: '-', format }).lines()) text += String(chunk);
  } catch (error) {
    return { text, failure: messageOf(error) };
  }
  return { text, failure: undefined };
}
