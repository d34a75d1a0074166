import { expect } from 'chai';
import { momentIn } from '../../../lib/http/request/moment.ts';

const parse = (text: string): unknown => momentIn(new Map([['to', text]]), 'to');

describe('a moment in a request', () => {
  it('may be on another day in its zone than in UTC', () => {
    const wallMs = Date.parse('2024-02-29T23:30Z');
    expect(parse('2024-03-01T00:30+01:00')).to.deep.equal({ kind: 'time', wallMs });
  });

  for (const text of ['2026-02-30T09:30Z', '2026-01-05T09:30 (UTC)', '2026-01-05T09:30']) {
    it(`is refused as "${text}"`, () => {
      expect(() => parse(text)).to.throw('a time with its zone');
    });
  }
});
