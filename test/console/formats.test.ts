import { expect } from 'chai';
import { durationOf, momentOf, withLocalTimes } from '../../lib/console/formats.ts';

describe('a moment that is typed into the console', () => {
  const now = new Date(2027, 0, 5, 12);

  it('is a time in the local zone', () => {
    expect(momentOf('09:30', now)).to.equal(new Date(2027, 0, 5, 9, 30).toISOString());
    expect(momentOf('9:30', now)).to.equal(momentOf('09:30', now));
    expect(momentOf('2026-07-01 23:59:15', now)).to.equal(new Date(2026, 6, 1, 23, 59, 15).toISOString());
  });

  it("can be copied from a node's message, whose quoted text stays as it is", () => {
    const time = new Date(2027, 0, 5, 9, 30, 0, 250).toISOString();
    expect(withLocalTimes(`"a\\"${time}": choose ${time}`)).to.equal(
      `"a\\"${time}": choose 2027-01-05 09:30:00.250`,
    );
    expect(momentOf('2027-01-05 09:30:00.250', now)).to.equal(time);
  });

  it('stays as it is if it has another form, or does not exist', () => {
    const texts = ['5min ago', '1.c04d-42', '2027-02-30 09:30', '25:00'];
    expect(texts.map((text) => momentOf(text, now))).to.deep.equal(texts);
  });
});

describe('a duration that is typed into the console', () => {
  it('may have several units', () => {
    expect(['1h 57m', '6d23h', '1min 1.5s'].map(durationOf)).to.deep.equal([
      '7020000ms',
      '601200000ms',
      '61500ms',
    ]);
  });

  it('is otherwise left to the node', () => {
    const texts = ['', 'never', '2.5h', '1h 57', '1h 2x'];
    expect(texts.map(durationOf)).to.deep.equal(texts);
  });
});
