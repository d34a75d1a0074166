import { expect } from 'chai';
import * as fc from 'fast-check';
import {
  Refusal,
  duration,
  flag,
  formatDuration,
  formatSize,
  integer,
  listOf,
  nodeUrl,
  path,
  size,
  webOrigin,
} from '../../lib/config/option-types.ts';

const KIB = 1024;

describe('an origin', () => {
  for (const origin of ['https://shop.example.com', 'http://localhost:3000', 'http://[::1]:8080']) {
    it(`may be ${origin}`, () => expect(webOrigin()(origin)).to.equal(origin));
  }

  const malformed = [
    '*',
    'null',
    'https://*.example.com',
    'shop.example.com',
    'https://shop.example.com/',
    'https://shop.example.com/cart',
    'https://Shop.example.com',
    'https://shop.example.com:443',
    'https://ann@shop.example.com',
    'ws://shop.example.com',
    7,
  ];
  for (const origin of malformed) {
    it(`may not be ${origin}`, () => expect(webOrigin()(origin)).to.be.instanceOf(Refusal));
  }
});

describe('option types', () => {
  const accepted = [
    ['size', size(0, 2 ** 40), '64KiB', 64 * KIB],
    ['size', size(0, 2 ** 40), '1.5MiB', 1536 * KIB],
    ['size', size(0, 2 ** 40), '1.2GiB', 1_288_490_189],
    ['duration', duration(0, 1e9), '1.1h', 3_960_000],
    ['size', size(0, 2 ** 40), '2 GiB', 2 * KIB ** 3],
    ['size', size(0, 2 ** 40), '512B', 512],
    ['size', size(0, 2 ** 40), '4096', 4096],
    ['size', size(0, 2 ** 40), 4096, 4096],
    ['duration', duration(0, 1e9), '500ms', 500],
    ['duration', duration(0, 1e9), '5s', 5_000],
    ['duration', duration(0, 1e9), '0.5s', 500],
    ['duration', duration(0, 1e9), '10m', 600_000],
    ['duration', duration(0, 1e9), '24h', 86_400_000],
    ['duration', duration(0, 1e9), '5 min', 300_000],
    ['duration', duration(0, 1e9), '7d', 604_800_000],
    ['duration', duration(0, 1e9), 250, 250],
    ['integer', integer(0, 65_535), '4455', 4455],
    ['integer', integer(0, 65_535), 0, 0],
    ['flag', flag(), 'true', true],
    ['flag', flag(), '0', false],
    ['flag', flag(), true, true],
    ['url', nodeUrl(), 'http://10.0.0.1:4455/', 'http://10.0.0.1:4455'],
    ['url', nodeUrl(), 'http://[::1]:4455', 'http://[::1]:4455'],
    ['url', nodeUrl(), 'https://a.example:443', 'https://a.example'],
    ['path', path('a file'), "./~/Zürich/the primary's $data", "./~/Zürich/the primary's $data"],
  ] as const;
  for (const [name, type, raw, value] of accepted) {
    it(`takes ${JSON.stringify(raw)} as the ${name} ${JSON.stringify(value)}`, () => {
      expect(type(raw)).to.equal(value);
    });
  }

  const refused = [
    [
      'size',
      size(0, 2 ** 40),
      ['64kb', '64 M', '-1', '1.3B', '', 'KiB', -1, 1.5, null, true, '9999999TiB', '1e6'],
    ],
    ['duration', duration(0, 1e9), ['5 sec', '5  min', '1.0001s', '-5s', 's', 0.5, NaN, [], '100d']],
    ['integer', integer(1, 65_535), ['0', '65536', '1.5', ' 1', '0x10', '', true, 1.5, null]],
    ['flag', flag(), ['yes', 'TRUE', '', 1, 0, null]],
    [
      'url',
      nodeUrl(),
      ['10.0.0.1:4455', 'ftp://a:1', 'http://a:1/path', 'http://u:p@a:1', 'http://a:1?x', 'http://', 7],
    ],
    // Each names a place that nobody meant, where a node would find no data.
    [
      'path',
      path('a directory'),
      [
        '',
        '~',
        '~/data',
        '~ann/data',
        '$HOME/data',
        '${DATA}',
        '"/data"',
        "'/data'",
        'file:///data',
        'data\r',
        ' data',
        'data\r/node',
        'data-Z\uFFFDrich',
        7,
        null,
      ],
    ],
  ] as const;
  for (const [name, type, values] of refused) {
    for (const raw of values) {
      it(`refuses ${JSON.stringify(raw)} as ${name}`, () => {
        expect(type(raw)).to.be.instanceOf(Refusal);
      });
    }
  }

  it('splits text at commas and leaves a list as it is', () => {
    const urls = listOf(nodeUrl());
    expect(urls('http://a:1,http://b:2')).to.deep.equal(['http://a:1', 'http://b:2']);
    expect(urls(['http://a:1'])).to.deep.equal(['http://a:1']);
    expect(urls('')).to.deep.equal([]);
  });

  it('reads back every size and duration that it writes', () => {
    fc.assert(
      fc.property(fc.integer({ min: 0, max: 2 ** 45 }), (value) => {
        expect(size(0, 2 ** 50)(formatSize(value))).to.equal(value);
        expect(duration(0, 2 ** 50)(formatDuration(value))).to.equal(value);
      }),
      { examples: [[0], [1024], [64 * KIB * KIB], [86_400_000], [1000]] },
    );
  });
});
