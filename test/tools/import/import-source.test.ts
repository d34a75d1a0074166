import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { expect } from 'chai';
import { gzipSync } from 'node:zlib';
import { messageOf } from '../../../lib/base/errors.ts';
import type { ImportChoices } from '../../../lib/tools/import/import-choices.ts';
import { HEAD_BYTES_MAX, recognizeFormat } from '../../../lib/tools/import/import-format.ts';
import type { NamedFormat } from '../../../lib/tools/import/import-records.ts';
import { ImportSource } from '../../../lib/tools/import/import-source.ts';

interface Read {
  readonly text: string;
  readonly unit: string;
  readonly failure: string | undefined;
}

async function read(
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  format?: NamedFormat,
): Promise<Read> {
  const bytes = (async function* () {
    yield* chunks;
  })();
  const source = new ImportSource({ bytes, file: "it's here", format });
  let text = '';
  let failure: string | undefined;
  try {
    for await (const chunk of source.lines()) text += Buffer.from(chunk).toString();
  } catch (error) {
    failure = messageOf(error);
  }
  return { text, unit: source.unit, failure };
}

const base64 = (text: string): string => Buffer.from(text).toString('base64');
const ROWS = [
  ['a', 'ü "1", \\ [{'],
  ['b', 'two\nlines'],
  ['c', ''],
] as const;
const OBJECTS = ROWS.map(([key, value]) => ({ key, value }));
const LINES = OBJECTS.map((each) => `${JSON.stringify(each)}\n`).join('');
const csv = (delimiter: string): string =>
  ROWS.map((cells) => cells.map((cell) => `"${cell.replaceAll('"', '""')}"`).join(delimiter)).join('\r\n');

describe('ImportSource', () => {
  const taken: readonly (readonly [title: string, content: string, format?: NamedFormat])[] = [
    ['an array', JSON.stringify(OBJECTS)],
    ['an array over several lines, with a byte order mark', `\ufeff\n${JSON.stringify(OBJECTS, null, 2)}\n`],
    [
      'objects over several lines, as jq writes them',
      OBJECTS.map((each) => JSON.stringify(each, null, 2)).join('\n'),
    ],
    ['an object', JSON.stringify(Object.fromEntries(ROWS))],
    ['an object over several lines', `${JSON.stringify(Object.fromEntries(ROWS), null, 2)}\n`],
    ['CSV', `key,value\r\n${csv(',')}\r\n\r\n`],
    [
      'CSV with semicolons and a byte order mark, as spreadsheets write it',
      `\ufeff"Key";"Value"\r\n${csv(';')}\r\n;\r\n`,
    ],
    [
      'CSV with a line for spreadsheets, and a delimiter behind the last cell',
      `sep=;\r\nKey;Value;\r\n${csv(';').replaceAll('"\r\n', '";\r\n')}\r\n   \r\n;;\r\n`,
    ],
    ['CSV with spaces behind its delimiters', `key, value\n${csv(', ')}`],
    ['objects one behind the other', OBJECTS.map((each) => JSON.stringify(each)).join(' \r')],
    ['TSV', `key\tvalue\n${csv('\t')}`],
    [
      'an export of Consul',
      JSON.stringify(
        ROWS.map(([key, value]) => ({ key, flags: 0, value: base64(value) })),
        null,
        '\t',
      ),
      'consul',
    ],
    [
      "an answer of Consul's HTTP API",
      JSON.stringify(
        ROWS.map(([Key, value]) => ({
          LockIndex: 0,
          Key,
          Flags: 0,
          Value: value === '' ? null : base64(value),
        })),
      ),
      'consul',
    ],
    [
      'an export of etcd',
      JSON.stringify({
        header: { revision: 4 },
        kvs: ROWS.map(([key, value]) => ({
          key: base64(key),
          mod_revision: 2,
          ...(value !== '' && { value: base64(value) }),
        })),
        count: 3,
      }),
      'etcd',
    ],
    [
      'a dotenv file',
      `# of the service\n\nexport a='ü "1", \\ [{' # first\r\rb="two\nlines"\nc=\n`,
      'dotenv',
    ],
  ];
  for (const [title, content, format] of taken) {
    it(`takes ${title}, wherever it is cut`, async () => {
      const bytes = Buffer.from(content);
      const expected = { text: LINES, unit: 'record', failure: undefined };
      expect(await read([bytes], format)).to.deep.equal(expected);
      for (let cut = 1; cut < bytes.length; cut += 1) {
        expect(
          await read([bytes.subarray(0, cut), bytes.subarray(cut)], format),
          `cut at ${cut}`,
        ).to.deep.equal(expected);
      }
      expect(
        await read(
          Array.from(bytes, (byte) => Buffer.of(byte)),
          format,
        ),
      ).to.deep.equal(expected);
    });
  }

  it('refuses an input with nothing but white space, in any format', async () => {
    for (const format of [undefined, 'dotenv', 'consul', 'etcd'] as const) {
      for (const chunks of [[], [''], ['\ufeff', ' \r\n']]) {
        const { text, failure } = await read(
          chunks.map((chunk) => Buffer.from(chunk)),
          format,
        );
        expect([text, failure?.slice(0, 18)]).to.deep.equal(['', 'the input is empty']);
      }
    }
  });

  for (const [title, content] of [
    ['lines', LINES],
    ['a record alone', '{"key":"a","value":"1"}'],
    ['a key to delete', '{"del":"a"}\n'],
    ['an export', `{"type":"header","format":1}\n${LINES}`],
    ['lines behind an empty one and a byte order mark', `\ufeff\n${LINES}`],
    ['a first line that is wrong', `{"key":"a","value":"1"\n${LINES}`],
    ['lines behind other output, for --skip', `> export\n${LINES}`],
    ['lines with other fields', '{"set":"a","to":"1"}\n{"set":"b","to":"2"}\n'],
    ['a record with a field too many, which might be an object of keys', '{"key":"a","value":"1","ttl":"5"}'],
    ['a long line', `{"key":"a","value":"${'x'.repeat(100_000)}"}\n`],
  ] as const) {
    it(`hands over ${title} as it came`, async () => {
      expect(await read([Buffer.from(content)])).to.deep.equal({
        text: content,
        unit: 'line',
        failure: undefined,
      });
    });
  }

  it('reads the values of a dotenv file as Node.js does', async () => {
    const content =
      'A=b # c\nB = x y \nC="d#e\\nf"\nD=\'d#e\\nf\'\nE=a=b==\n__proto__=it\'s\nF= #\n  # G=1\nexport H=`"`';
    const { text, failure } = await read([Buffer.from(content)], 'dotenv');
    expect(failure).to.equal(undefined);
    expect(
      text
        .trimEnd()
        .split('\n')
        .map((line) => Object.values(JSON.parse(line) as object)),
    ).to.deep.equal([
      ['A', 'b'],
      ['B', 'x y'],
      ['C', 'd#e\nf'],
      ['D', 'd#e\\nf'],
      ['E', 'a=b=='],
      ['__proto__', "it's"],
      ['F', ''],
      ['H', '"'],
    ]);
  });

  it('yields a line without waiting for the next one', async () => {
    const more = Promise.withResolvers<void>();
    const source = new ImportSource({
      bytes: (async function* () {
        yield Buffer.from('{"key":"a","value":"1"}\n');
        await more.promise;
      })(),
      file: '-',
      format: undefined,
    });
    expect(Buffer.from((await source.lines().next()).value!).toString()).to.equal(
      '{"key":"a","value":"1"}\n',
    );
    more.resolve();
  });

  it('buffers little of a large array, object or table', async () => {
    const value = 'x'.repeat(1_000);
    for (const [head, row, tail] of [
      ['[', `{"key":"a","value":"${value}"},`, '{"key":"a","value":"1"}]'],
      ['{', `"a":"${value}",`, '"a":"1"}'],
      ['key,value\n', `a,${value}\n`, ''],
    ] as const) {
      let sent = 0;
      const bytes = (async function* () {
        yield Buffer.from(head);
        for (; sent < 2_000; sent += 1) yield Buffer.from(row);
        yield Buffer.from(tail);
      })();
      let got = 0;
      for await (const chunk of new ImportSource({ bytes, file: '-', format: undefined }).lines()) {
        got += Buffer.from(chunk).toString().split('\n').length - 1;
        expect(sent - got).to.be.below(200);
      }
      expect(got).to.be.within(2_000, 2_001);
    }
  });

  it("counts an export's keys without its header, footer and pages, and the keys of no other input", async () => {
    const countOf = async (...chunks: string[]): Promise<number | undefined> => {
      const bytes = Readable.from(chunks.map((chunk) => Buffer.from(chunk)));
      const source = new ImportSource({ bytes, file: '-', format: undefined });
      await buffer(source.lines());
      return source.exportedKeyCount;
    };
    const row = `{"key":"a","value":"${'x'.repeat(20_000)}"}\n`;
    const rows = ['{"type":"header"}\n', row, row, row];
    expect(await countOf(...rows, '{"type":"foo', 'ter","count":3,"pages":2}\r\n\n')).to.equal(1);
    expect(await countOf(...rows, '{"type":"footer","count":3}')).to.equal(3);
    expect(await countOf(row)).to.equal(undefined);
    expect(await countOf('{"del":"a"}\n')).to.equal(undefined);
  });

  const file = `'it'\\\\''s here'`;
  const refused: readonly (readonly [
    title: string,
    content: string | Uint8Array,
    message: RegExp,
    format?: NamedFormat,
  ])[] = [
    ['gzip', gzipSync(LINES), new RegExp(`not UTF-8 text.* zcat ${file} \\| shiplog import`)],
    ['UTF-16', Buffer.from(`\ufeff${LINES}`, 'utf16le'), /UTF-16 text as UTF-8/],
    ['UTF-16 without a mark', Buffer.from(LINES, 'utf16le'), /UTF-16 text as UTF-8/],
    ['a spreadsheet', 'PK\x03\x04\x14\0 and so on', /Save a spreadsheet as CSV/],
    ['a SQLite file', `SQLite format 3\0\n${LINES}`, /shiplog snapshot restore/],
    [
      'lines of redis-dump',
      '{"db":0,"key":"a","ttl":-1,"type":"string","value":"1","size":1}\n',
      /redis-dump, which Shiplog can't read: .* shiplog import redis:/,
    ],
    [
      'an export of Consul that nobody named',
      JSON.stringify([{ key: 'a', flags: 0, value: 'MQ==' }]),
      /Consul, with values in base64: add --format consul$/,
    ],
    [
      'an export of etcd that nobody named',
      JSON.stringify({ header: {}, kvs: [{ key: 'YQ==', value: 'MQ==' }] }),
      /etcd, .*: add --format etcd$/,
    ],
    [
      'entries of etcd',
      JSON.stringify([{ key: 'YQ==', mod_revision: 1, value: 'MQ==' }]),
      /add --format etcd$/,
    ],
    ['dotenv', '# of the service\nDB_HOST=db1\n', /add --format dotenv$/],
    ['YAML', 'db:\n  host: db1\n', /begins neither with JSON nor with the header/],
    ['a table without a header', 'a,1\nb,2\n', /header of a table, which names the columns key and value/],
    ['a table with other columns', 'id,key,value\n1,a,1\n', /the column "id", expected key and value/],
    ['a row with too many cells', 'key,value\na,one, two\n', /line 2 of the table has too many cells/],
    ['a row with too few cells', 'key,value\n\na\n', /line 3 of the table has too few cells/],
    [
      'a table in another encoding',
      Buffer.from('key,value\na,\xfc\n', 'latin1'),
      /not UTF-8 text: save it as UTF-8/,
    ],
    [
      'text where base64 is expected',
      JSON.stringify([{ key: 'a', value: 'a b' }]),
      /record 1: .* not base64/,
      'consul',
    ],
    ['a dotenv file with a line that is no assignment', 'oops\nA=1\n', /line 1 of the dotenv file/, 'dotenv'],
    [
      'a dotenv file with a value that some programs cut',
      'A=b # c\nPASSWORD=ab#12\n',
      /line 2 of the dotenv file has a # within/,
      'dotenv',
    ],
    ['a dotenv value that begins with #', 'PASSWORD=#s3cret\n', /line 1 .* has a # within/, 'dotenv'],
    [
      'a dotenv file whose quotation mark is not closed',
      '\nA="1\nB=2\n',
      /line 2 of the dotenv file/,
      'dotenv',
    ],
  ];
  for (const [title, content, message, format] of refused) {
    it(`names the way for ${title}`, async () => {
      const { text, failure } = await read([Buffer.from(content)], format);
      expect(failure).to.match(message);
      expect(text).to.equal('');
    });
  }

  for (const [title, content, message] of [
    ['is cut', '[{"key":"a","value":"1"},{"key":"b"', /ends before its last bracket/],
    ['has a comma too many', '[{"key":"a","value":"1"},]', /^record 2: /],
    [
      'has a value that is no string',
      '{"a":"1","port":5432}',
      /^record 2: the value of "port" is not a string; .* jq -c/,
    ],
    ['has something behind its end', '[{"key":"a","value":"1"}] oops', /other text between or after/],
  ] as const) {
    it(`says where JSON ${title}, after all before it`, async () => {
      const { text, failure } = await read([Buffer.from(content)]);
      expect(failure).to.match(message);
      expect(text).to.equal('{"key":"a","value":"1"}\n');
    });
  }
});

describe('ImportSource, with data that it could change', () => {
  async function convert(content: string, format?: NamedFormat, choices: ImportChoices = {}, skip = 0) {
    const bytes = (async function* () {
      const whole = Buffer.from(content);
      const step = whole.length < 1_000 ? 1 : 4_096;
      for (let at = 0; at < whole.length; at += step) yield whole.subarray(at, at + step);
    })();
    const source = new ImportSource({ bytes, file: '-', format, choices, skip });
    let text = '';
    let failure: string | undefined;
    try {
      for await (const chunk of source.lines()) text += Buffer.from(chunk).toString();
    } catch (error) {
      failure = messageOf(error);
    }
    const lines = text.split('\n').slice(0, -1);
    const records = lines.map((line) => (line === '' ? [] : Object.values(JSON.parse(line) as object)));
    return { records, failure, notices: source.notices.lines };
  }

  describe("with a map whose keys are also fields of another store's export", () => {
    const maps: readonly Record<string, string>[] = [
      { flags: 'beta,search' },
      { Key: 'abc', Flags: '0' },
      { kvs: 'on' },
      { mod_revision: '7' },
      { db: 'postgres', ttl: '30' },
      { type: 'shop', notes: 'n'.repeat(70_000) },
    ];
    for (const map of maps) {
      it(`imports ${Object.keys(map).join(' and ')}`, async () => {
        const text = Object.entries(map).map(([key, value]) => `${JSON.stringify({ key, value })}\n`);
        const content = Buffer.from(JSON.stringify(map, null, 2));
        const chunks = [content.subarray(0, 66_000), content.subarray(66_000)];
        expect(await read(chunks)).to.include({ text: text.join(''), failure: undefined });
      });
    }

    for (const map of [{ header: { color: 'red' } }, { kvs: ['a'] }, { flags: 3 }, { db: 0, ttl: 30 }]) {
      it(`says that a value of ${JSON.stringify(map)} is not a string`, async () => {
        expect((await read([Buffer.from(JSON.stringify(map))])).failure).to.include('is not a string');
      });
    }
  });

  describe('from etcd', () => {
    const plain = { key: base64('a'), value: base64('1') };
    const leased = JSON.stringify({ kvs: [plain, { key: base64('lock'), value: base64('ann'), lease: 7 }] });

    it('stops at a key with a lease', async () => {
      const { records, failure } = await convert(leased, 'etcd');
      expect(records).to.deep.equal([['a', '1']]);
      expect(failure).to.match(/^record 2: the key "lock" is held by a lease.*--leased skip/);
    });

    for (const [choice, record] of [
      ['skip', []],
      ['30s', ['lock', 'ann', '30s']],
      ['never', ['lock', 'ann']],
    ] as const) {
      it(`obeys --leased ${choice}, and names the key`, async () => {
        const { records, failure, notices } = await convert(leased, 'etcd', { leased: choice });
        expect({ records, failure }).to.deep.equal({ records: [['a', '1'], record], failure: undefined });
        expect(notices.join()).to.match(/a lease: "lock"$/);
      });
    }

    it('asks for no choice about a record that --skip passes over', async () => {
      expect((await convert(leased, 'etcd', {}, 2)).failure).to.equal(undefined);
    });

    for (const [title, content, message] of [
      ['says "more" after its keys', JSON.stringify({ kvs: [plain], more: true, count: 9 }), /"more":true/],
      ['says "more" before its keys', JSON.stringify({ more: true, kvs: [plain] }), /"more":true/],
      ['is cut off after its keys', JSON.stringify({ kvs: [plain] }).slice(0, -1), /cut off/],
      ['is followed by another one', JSON.stringify({ kvs: [plain] }).repeat(2), /other text follows/],
    ] as const) {
      it(`fails for an export that ${title}`, async () => {
        const { records, failure } = await convert(content, 'etcd');
        expect(records).to.deep.equal([['a', '1']]);
        expect(failure).to.match(message);
      });
    }

    it('can only skip a key that is not text', async () => {
      const content = JSON.stringify({ kvs: [{ key: '/w==' }] });
      expect((await convert(content, 'etcd', { binary: 'base64' })).failure).to.match(/--binary skip/);
      expect((await convert(content, 'etcd', { binary: 'skip' })).records).to.deep.equal([[]]);
    });
  });

  describe('from Consul', () => {
    for (const [title, entry, message, choices, record] of [
      ['flags', { key: 'a', flags: 42, value: 'MQ==' }, /"a" has flags/, { flags: 'drop' }, ['a', '1']],
      ['a session', { Key: 'a', Session: 'x', Value: 'MQ==' }, /"a" .* session/, { leased: 'skip' }, []],
    ] as const) {
      it(`stops at a key with ${title} until the user chooses`, async () => {
        const content = JSON.stringify([entry]);
        expect((await convert(content, 'consul')).failure).to.match(message);
        const { records, notices } = await convert(content, 'consul', choices);
        expect(records).to.deep.equal([record]);
        expect(notices).to.have.lengthOf(1);
      });
    }
  });

  describe('with a binary value', () => {
    const consul = JSON.stringify([{ key: 'a', flags: 0, value: '/wA=' }]);
    const etcd = JSON.stringify({ kvs: [{ key: base64('a'), value: '/wA=' }] });

    it('keeps the bytes of Consul and etcd, and names the key', async () => {
      const expected = { text: '{"key":"a","base64":"/wA="}\n', failure: undefined };
      expect(await read([Buffer.from(consul)], 'consul')).to.include(expected);
      expect(await read([Buffer.from(etcd)], 'etcd')).to.include(expected);
      expect((await convert(consul, 'consul')).notices).to.deep.equal([
        'stored as bytes, not UTF-8 text: "a"',
      ]);
    });

    for (const [binary, record] of [
      ['skip', []],
      ['base64', ['a', '/wA=']],
    ] as const) {
      it(`obeys --binary ${binary}, and names the key`, async () => {
        const { records, notices } = await convert(consul, 'consul', { binary });
        expect(records).to.deep.equal([record]);
        expect(notices.join()).to.match(/: "a"$/);
      });
    }

    it('takes a long line that begins with base64 for a record, not for an object of keys', () => {
      const line = `${JSON.stringify({ base64: '////'.repeat(50_000), key: 'a' })}\n`;
      const head = Buffer.from(line).subarray(0, HEAD_BYTES_MAX);
      expect(recognizeFormat(head, false)).to.deep.equal({ kind: 'lines' });
    });
  });

  describe('from a table', () => {
    const table = (cells: readonly string[], delimiter = '\t'): string =>
      `key${delimiter}value\r\n${cells.map((cell) => `k${delimiter}${cell}\r\n`).join('')}`;
    const valuesOf = async (content: string, choices?: ImportChoices): Promise<unknown[]> => {
      const { records, failure } = await convert(content, undefined, choices);
      expect(failure).to.equal(undefined);
      return records.map((record) => record[1] as unknown);
    };

    for (const delimiter of ['\t', '|']) {
      it(`keeps quotation marks between ${JSON.stringify(delimiter)}`, async () => {
        const values = ['"dark"', '3.5" disk', '{"theme":"dark"}', '"open', '""', '"say \\"hi\\""'];
        expect(await valuesOf(table(values, delimiter))).to.deep.equal(values);
        for (const value of values) expect(await valuesOf(table([value], delimiter))).to.deep.equal([value]);
      });
    }

    it('says that it kept quotation marks which a spreadsheet may have added', async () => {
      const content = table(['x', '"a, b"']);
      expect((await convert(content)).notices.join()).to.match(/--quotes csv\): line 3$/);
      expect(await valuesOf(content, { quotes: 'csv' })).to.deep.equal(['x', 'a, b']);
    });

    it('recognizes the quoting of a spreadsheet', async () => {
      expect(await valuesOf(table(['"a, b"', '"3.5"" disk"']))).to.deep.equal(['a, b', '3.5" disk']);
      expect(await valuesOf(table(['"two\nlines"']))).to.deep.equal(['two\nlines']);
      expect(await valuesOf('"key"\t"value"\n"k"\t"dark"\n')).to.deep.equal(['dark']);
    });

    it('keeps the quotation marks around a cell that is longer than the sample', async () => {
      const value = `"${'x'.repeat(100_000)}"`;
      expect(await valuesOf(table([value]))).to.deep.equal([value]);
    });

    it('recognizes a spreadsheet whose first quotation mark comes late, and counts the lines before it', async () => {
      const plain = Array.from({ length: 100 }, () => 'x'.repeat(1_000));
      const { records, failure } = await convert(table([...plain, '"3"" disk"', '"half" a cell']));
      expect(records.at(-1)).to.deep.equal(['k', '3" disk']);
      expect(failure).to.match(/Invalid Closing Quote: .* at line 103 /);
    });

    it('takes no row that the end of the sample cuts for a line of a quoted cell', async () => {
      const content = `key\tvalue\na\t"open\nb\t1\n${'c'.repeat(100_000)}\t27"\n`;
      expect((await convert(content)).failure).to.match(/in line 2 of the table can be read in two ways/);
    });

    it('stops where two rows could be one cell', async () => {
      const content = table(['x', '"open', '27"']);
      expect((await convert(content)).failure).to.match(/in line 3 of the table can be read in two ways/);
      expect(await valuesOf(content, { quotes: 'literal' })).to.deep.equal(['x', '"open', '27"']);
    });

    it("stops where a spreadsheet's quoting shows only after the sample", async () => {
      const content = table([
        '"a, b"',
        ...Array.from({ length: 100 }, () => 'x'.repeat(1_000)),
        '"3"" disk"',
      ]);
      expect((await convert(content)).failure).to.match(/in line 103 of the table can be read in two ways/);
    });
  });
});
