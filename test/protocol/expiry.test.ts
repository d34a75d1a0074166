import { expect } from 'chai';
import { parseDuration } from '../../lib/base/duration.ts';
import { parseDeadline, parseTtl } from '../../lib/protocol/expiry.ts';
import { type DerivedOperation, derive, putIn } from '../../lib/protocol/requested-operation.ts';

const NOW_MS = 1_700_000_000_000;
const row =
  (expiresAtMs: number | null) => (): { key: string; value: string; expiresAtMs: number | null } => ({
    key: 'k',
    value: 'old',
    expiresAtMs,
  });
const none = (): undefined => undefined;

describe('a duration', () => {
  for (const [text, ms] of [
    ['500ms', 500],
    ['30s', 30_000],
    ['5 min', 300_000],
    ['2m', 120_000],
    ['1.5h', 5_400_000],
    ['7d', 604_800_000],
  ] as const) {
    it(`may be written ${text}`, () => expect(parseDuration(text)).to.equal(ms));
  }

  it('needs a unit, and says so', () => {
    expect(parseDuration('30')).to.equal(': a number needs its unit, 30s or 30ms');
    for (const bad of ['', 's', '-5s', '5 hours', '1e3s', '5  s', ' 5s']) {
      expect(parseDuration(bad), bad).to.equal('');
    }
  });
});

describe('what a request says of a deadline', () => {
  it('is a duration, keep or never', () => {
    expect(parseTtl('ttl', '30m')).to.deep.equal({ ttlMs: 1_800_000 });
    expect(parseTtl('ttl', 'keep')).to.equal('keep');
    expect(parseTtl('ttl', 'never')).to.equal(undefined);
    expect(() => parseTtl('ttl', '30')).to.throw(
      'ttl is "30", expected a duration like 500ms, 30s, 5min, 1.5h or 7d, or keep, or never: ' +
        'a number needs its unit, 30s or 30ms',
    );
    for (const bad of ['0s', '40000d']) {
      expect(() => parseTtl('ttl', bad), bad).to.throw('expected from 1ms to 36500d');
    }
  });

  it('is a time with its zone', () => {
    expect(parseDeadline('expires', '2026-12-23T10:30:00+01:00')).to.equal(Date.UTC(2026, 11, 23, 9, 30));
    for (const bad of [
      '2026-12-23T10:30:00',
      '2026-12-23',
      'tomorrow',
      '2026-13-01T00:00:00Z',
      '2026-02-30T00:00:00Z',
      '2026-12-23 10:30:00',
      '2026-12-23 10:30:00 IST',
      '2026-12-23 10:30:00+25',
      5,
      undefined,
    ]) {
      expect(() => parseDeadline('expires', bad), String(bad)).to.throw('expected a time with its zone');
    }
  });

  it('may be written as Python, PostgreSQL, strftime, Ruby and GNU date print it', () => {
    for (const text of [
      '2026-12-23 09:30:00.000123+00:00',
      '2026-12-23 10:30:00+01',
      '2026-12-23T15:00:00+0530',
      '2026-12-22 23:30:00 -1000',
      '2026-12-23 09:30:00 UTC',
      '2026-12-23T09:30:00,000000000+00:00',
      '2026-12-23t09:30z',
    ]) {
      expect(parseDeadline('expires', text), text).to.equal(Date.UTC(2026, 11, 23, 9, 30));
    }
  });

  it('is one of both in JSON', () => {
    expect(putIn({ ttl: '1s' }, { key: 'k', value: 'v' })).to.deep.equal({
      kind: 'timed-put',
      key: 'k',
      value: 'v',
      expiry: { ttlMs: 1_000 },
    });
    expect(putIn({ expires: '2030-01-01T00:00:00Z' }, { key: 'k', value: 'v' })).to.deep.equal({
      kind: 'put',
      key: 'k',
      value: 'v',
      expiresAtMs: Date.UTC(2030, 0, 1),
    });
    expect(putIn({ ttl: 'never' }, { key: 'k', value: 'v' })).to.deep.equal({
      kind: 'put',
      key: 'k',
      value: 'v',
    });
    expect(() => putIn({ ttl: '1s', expires: '2030-01-01T00:00:00Z' }, { key: 'k', value: 'v' })).to.throw(
      'expected one of them',
    );
  });
});

describe('what becomes of a deadline', () => {
  const cases: readonly (readonly [
    string,
    DerivedOperation,
    ReturnType<typeof row> | typeof none,
    object | undefined,
  ])[] = [
    [
      'a ttl counts from now',
      { kind: 'timed-put', key: 'k', value: 'v', expiry: { ttlMs: 5 } },
      none,
      { kind: 'put', key: 'k', value: 'v', expiresAtMs: NOW_MS + 5 },
    ],
    [
      'keep keeps what the key has',
      { kind: 'timed-put', key: 'k', value: 'v', expiry: 'keep' },
      row(7),
      { kind: 'put', key: 'k', value: 'v', expiresAtMs: 7 },
    ],
    [
      'keep on a key that is permanent, or absent, makes a permanent one',
      { kind: 'timed-put', key: 'k', value: 'v', expiry: 'keep' },
      none,
      { kind: 'put', key: 'k', value: 'v' },
    ],
    [
      'a touch leaves the value',
      { kind: 'touch', key: 'k', expiry: { ttlMs: 5 } },
      row(null),
      { kind: 'put', key: 'k', value: 'old', expiresAtMs: NOW_MS + 5 },
    ],
    [
      'a touch can make a key permanent',
      { kind: 'touch', key: 'k', expiry: undefined },
      row(7),
      { kind: 'put', key: 'k', value: 'old' },
    ],
    ['a touch makes no key', { kind: 'touch', key: 'k', expiry: { ttlMs: 5 } }, none, undefined],
  ];
  for (const [title, wanted, present, put] of cases) {
    it(title, () => expect(derive(wanted, present, NOW_MS)).to.deep.equal(put));
  }
});
