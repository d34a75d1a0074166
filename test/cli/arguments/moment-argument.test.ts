import { expect } from 'chai';
import { momentAt, momentParameter, parseMoment } from '../../../lib/cli/arguments/moment-argument.ts';
import { localTime } from '../../../lib/cli/terminal/local-time.ts';

/** It is January 6 already in Berlin. */
const NOW_MS = Date.parse('2027-01-05T23:30:00Z');

describe('moments on the command line', () => {
  const zoneBefore = process.env['TZ'];
  beforeEach(() => {
    process.env['TZ'] = 'Europe/Berlin';
  });
  afterEach(() => {
    if (zoneBefore === undefined) delete process.env['TZ'];
    else process.env['TZ'] = zoneBefore;
  });

  for (const [text, parameter] of [
    ['1.c04d-42', '1.c04d-42'],
    ['5min ago', '300000ms ago'],
    ['5 minutes ago', '300000ms ago'],
    ['1 hour ago', '3600000ms ago'],
    ['1.5h ago', '5400000ms ago'],
    ['30 seconds ago', '30000ms ago'],
    ['2days ago', '172800000ms ago'],
    ['2027-01-05T09:30:00Z', '2027-01-05T09:30:00.000Z'],
    ['2027-01-05T09:30:00,123456789+00:00', '2027-01-05T09:30:00.123Z'],
    ['2027-01-05 09:30:00.5 -0330', '2027-01-05T13:00:00.500Z'],
    ['2027-01-05 09:30', '2027-01-05T08:30:00.000Z'],
    ['2026-07-05 09:30', '2026-07-05T07:30:00.000Z'],
    ['0:10:05', '2027-01-05T23:10:05.000Z'],
    ['23:10 UTC', '2027-01-05T23:10:00.000Z'],
    ['2026-10-25 02:30+01:00', '2026-10-25T01:30:00.000Z'],
  ] as const) {
    it(`reads "${text}" as ${parameter}`, () => {
      expect(momentParameter(parseMoment(text, NOW_MS))).to.equal(parameter);
    });
  }

  for (const [text, advice] of [
    ['5min', 'Write "5min ago", with the quotes.'],
    ['5 ago', 'Expected "5min ago"'],
    ['yesterday', 'Expected "5min ago"'],
    ['', 'Expected "5min ago"'],
    ['2027-01-05', 'Add the time of day'],
    ['2027-02-30 09:30', 'There is no such date or time'],
    ['25:00', 'There is no such date or time'],
    ['09:30+25:00', 'Expected an offset'],
    ['99999d ago', 'after 1970'],
    ['1969-01-05 09:30', 'after 1970'],
    ['2026-10-25 02:30', 'occurred twice'],
    ['2026-03-29 02:30', 'was skipped'],
  ] as const) {
    it(`refuses "${text}", and says what to write`, () => {
      expect(() => parseMoment(text, NOW_MS)).to.throw(advice);
    });
  }

  it('counts a relative time back from the given clock', () => {
    expect(momentAt(parseMoment('1s ago', NOW_MS), 5_000)).to.deep.equal({ kind: 'time', wallMs: 4_000 });
  });

  for (const [zone, text] of [
    ['UTC', '2027-01-05T23:30:00.007Z'],
    ['Europe/Berlin', '2027-01-06T00:30:00.007+01:00'],
    ['America/St_Johns', '2027-01-05T20:00:00.007-03:30'],
  ] as const) {
    it(`prints a time in ${zone} so that it can be pasted`, () => {
      process.env['TZ'] = zone;
      expect(localTime(NOW_MS + 7)).to.equal(text);
      expect(parseMoment(text, NOW_MS)).to.deep.equal({ kind: 'time', wallMs: NOW_MS + 7 });
    });
  }
});
