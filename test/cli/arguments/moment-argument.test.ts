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
    ['2026-10-25 02:30 CEST', '2026-10-25T00:30:00.000Z'],
    ['2027-01-05 09:30:15.123456+01', '2027-01-05T08:30:15.123Z'],
    ['2027-01-05 09:30:15-03', '2027-01-05T12:30:15.000Z'],
    ['09:30-03:00', '2027-01-05T12:30:00.000Z'],
    ['Tue 2027-01-05 09:30:15 UTC', '2027-01-05T09:30:15.000Z'],
    ['Tue Jan  5 09:30:15 CET 2027', '2027-01-05T08:30:15.000Z'],
    ['Tue 05 Jan 2027 09:30:15 PM CET', '2027-01-05T20:30:15.000Z'],
    ['Tue Jan 5 09:30:15 2027 -0500', '2027-01-05T14:30:15.000Z'],
    ['Tue, 05 Jan 2027 09:30:15 GMT', '2027-01-05T09:30:15.000Z'],
    ['2027-01-05 09:30:15 +0800 CST', '2027-01-05T01:30:15.000Z'],
    ['2027-01-05 09:30:15 +0000 +0000', '2027-01-05T09:30:15.000Z'],
    ['2027-01-05 09:30:15.123456789 +0300 +03', '2027-01-05T06:30:15.123Z'],
    ['2027-01-05 09:30:00.25+01', '2027-01-05T08:30:00.250Z'],
    ['Tue Jan  5 09:30:15 -03 2027', '2027-01-05T12:30:15.000Z'],
    ['05/Jan/2027:09:30:15 +0000', '2027-01-05T09:30:15.000Z'],
    ['Jan 5, 2027, 12:30:15.5 AM', '2027-01-04T23:30:15.500Z'],
    [' 2027/01/05 09:30 utc ', '2027-01-05T09:30:00.000Z'],
    ['Dec 31 09:30:15', '2026-12-31T08:30:15.000Z'],
    ['yesterday at 2pm', '2027-01-05T13:00:00.000Z'],
    ['14:00 yesterday', '2027-01-05T13:00:00.000Z'],
    ['friday noon', '2027-01-01T11:00:00.000Z'],
    ['2pm 2 days ago', '2027-01-04T13:00:00.000Z'],
    ['@1799141400.007', '2027-01-05T09:30:00.007Z'],
    ['half an hour ago', '1800000ms ago'],
    ['1h 30min ago', '5400000ms ago'],
    ['Five minutes ago', '300000ms ago'],
    ['20 weeks ago', '12096000000ms ago'],
    ['1h, 30s ago', '3630000ms ago'],
    ['1w, 30h ago', '712800000ms ago'],
    ['1d and twelve hours and 30min ago', '131400000ms ago'],
    ['1.5 weeks ago', '907200000ms ago'],
    ['250ms ago', '250ms ago'],
    ['now', '0ms ago'],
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
    ['Oct 25 2026 2:30am', 'occurred twice'],
    ['01/02/2027 09:30', 'order of day and month'],
    ['Mon 2027-01-05 09:30', 'another day of the week'],
    ['2027-01-05 09:30 CST', 'Write its offset'],
    ['2027-01-05 09:30 est', 'not understood'],
    ['2027-01-05 09:30 wet', 'not understood'],
    ['2027-01-05 09:30 Asia/Tokyo', 'not understood'],
    ['2027-01-05 09:30 UTC+1', 'not understood'],
    ['2027-01-05 WET 09:30', 'not understood'],
    ['Jan 5 2027 +00:00 09:30', 'not understood'],
    ['2027-01-05 09:30 +01:00 (UTC)', 'not understood'],
    ['January 5, 2027, 09:30:15 (UTC+02:00)', 'not understood'],
    ['2027-01-05 09:30 +01:00 (PM)', 'not understood'],
    ['2027-01-05 09:30 +01:00 (yesterday)', 'not understood'],
    ['2027-01-05 09:30 +01:00 (in the evening)', 'not understood'],
    ['09:30 +01:00 (Sat)', 'not understood'],
    ['Jan 5 2027 09:30 GMT+0100 (PM)', 'not understood'],
    ['2027-01-05 09:30 +01:00 SAT', 'not understood'],
    ['2027-01-05 09:30 +0100 +0000', 'not understood'],
    ['yesterdy 14:00', 'not understood'],
    ['5 minutes before 14:00', 'not understood'],
    ['last night at 11:30', 'not understood'],
    ['Jan 2027 09:30', 'not understood'],
    ['Jan 45 09:30', 'not understood'],
    ['Feb 30 2026 09:30', 'not understood'],
    ['Jan 5 09:30 15', 'not understood'],
    ['2026/13/01 09:30', 'There is no such date or time'],
    ['1h 30h ago', 'Expected "5min ago"'],
    ['Feb 3 09:30', 'in the future'],
    ['yesterday 9:30-10:30', 'Expected one time'],
    ['9:30-10', 'Expected one time'],
    ['13:00 am', 'from 1 to 12'],
    ['a few minutes ago', 'Expected "5min ago"'],
    ['1,5 hours ago', 'Expected "5min ago"'],
    ['two and a half hours ago', 'Expected "5min ago"'],
    ['1799141400007', 'write @1799141400.007'],
  ] as const) {
    it(`refuses "${text}", and says what to write`, () => {
      expect(() => parseMoment(text, NOW_MS)).to.throw(advice);
    });
  }

  it('counts an age in words across a change of the clocks', () => {
    for (const now of ['2026-10-25T01:30Z', '2026-10-25T03:30Z', '2026-03-29T02:30Z', '2026-03-29T04:30Z']) {
      expect(parseMoment('two hours ago', Date.parse(now))).to.deep.equal({ kind: 'ago', agoMs: 7_200_000 });
    }
  });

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
