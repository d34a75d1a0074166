import { expect } from 'chai';
import { type Increment, incremented, parseCount } from '../../lib/protocol/increment.ts';

const MAX = 2n ** 63n - 1n;
const add = (by: bigint, value?: string, max?: bigint): ReturnType<typeof incremented> =>
  incremented(
    { kind: 'increment', key: 'k', by, max } satisfies Increment,
    value === undefined ? undefined : { key: 'k', value },
    0,
  );

describe('an increment', () => {
  it('counts from 0, in both directions, up to the ends of the range and not beyond', () => {
    expect(add(1n)).to.deep.equal({ kind: 'put', key: 'k', value: '1' });
    expect(add(-6n, '1')).to.include({ value: '-5' });
    expect(add(5n, '-5')).to.include({ value: '0' });
    expect(add(1n, String(MAX - 1n))).to.include({ value: String(MAX) });
    expect(add(-1n, String(1n - MAX))).to.include({ value: String(-MAX) });
    expect(add(1n, String(MAX))).to.include({ code: 'out-of-range' });
    expect(add(-1n, String(-MAX))).to.include({ code: 'out-of-range' });
  });

  it('refuses what it would not have written itself', () => {
    for (const value of [
      '',
      ' 1',
      '1\n',
      '+1',
      '01',
      '-0',
      '1.0',
      '1e3',
      '0x1',
      '１',
      'one',
      String(MAX + 1n),
      '9'.repeat(1_000_000),
    ]) {
      expect(parseCount(value), value.slice(0, 40)).to.equal(undefined);
      expect(add(1n, value)).to.include({ code: 'not-a-number' });
    }
  });

  it('goes up to its limit, and down from above it', () => {
    expect(add(2n, '8', 10n)).to.include({ value: '10' });
    expect(add(1n, '10', 10n)).to.include({ code: 'limit-reached' });
    expect(add(-1n, '20', 10n)).to.include({ value: '19' });
    expect(add(0n, '20', 10n)).to.include({ value: '20' });
  });

  it('sets the deadline only on a new key, and reports it with a refusal', () => {
    const limited = { kind: 'increment', key: 'k', by: 1n, max: 2n, ttlMs: 60_000 } as const;
    expect(incremented(limited, undefined, 1_000)).to.deep.equal({
      kind: 'put',
      key: 'k',
      value: '1',
      expiresAtMs: 61_000,
    });
    expect(incremented(limited, { key: 'k', value: '1', expiresAtMs: 61_000 }, 30_000)).to.deep.equal({
      kind: 'put',
      key: 'k',
      value: '2',
      expiresAtMs: 61_000,
    });
    expect(incremented(limited, { key: 'k', value: '2', expiresAtMs: 61_000 }, 30_001)).to.include({
      code: 'limit-reached',
      retryAfterS: 31,
    });
    expect(incremented(limited, { key: 'k', value: '2' }, 30_000))
      .to.include({ code: 'limit-reached' })
      .and.not.have.property('retryAfterS');
  });
});
