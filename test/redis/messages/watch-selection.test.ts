import { expect } from 'chai';
import { array, assert, constantFrom, integer, property, string, tuple } from 'fast-check';
import { LIMITS } from '../../../lib/base/limits.ts';
import { Glob } from '../../../lib/redis/evaluator/commands/glob.ts';
import { covers, eventRangesOf, fitted } from '../../../lib/redis/gateway/messages/watch-selection.ts';

describe('the keys that a gateway watches', () => {
  it('include each key whose event matches a pattern', () => {
    const edit = tuple(
      integer({ min: 0, max: 22 }),
      integer({ min: 0, max: 6 }),
      constantFrom('*', '?', '[0-9a-z]', '\\', ''),
    );
    const events = tuple(
      constantFrom('K', 'E'),
      constantFrom(0, 1, 12),
      string({ unit: constantFrom('a', 'b', ':'), maxLength: 4 }),
    );
    let matchCount = 0;
    assert(
      property(events, array(edit, { maxLength: 2 }), ([flag, index, key], edits) => {
        const channel = flag === 'K' ? `__keyspace@${index}__:${key}` : `__keyevent@${index}__:set`;
        const pattern = edits.reduce(
          (text, [at, length, token]) => text.slice(0, at) + token + text.slice(at + length),
          channel,
        );
        if (!new Glob(pattern).matches(channel)) return true;
        matchCount += 1;
        return eventRangesOf('r/', 'pattern', pattern).some(
          (range) => range.flag === flag && covers(range, { kind: 'key', text: `r/${index}/${key}` }),
        );
      }),
      { numRuns: 2_000 },
    );
    expect(matchCount).to.be.above(200);
  });

  it('are none for ordinary channels, and one for the channel of a key', () => {
    for (const name of ['news*', '__keys', '__keyspace@x*']) {
      expect(eventRangesOf('r/', 'pattern', name)).to.deep.equal([]);
    }
    expect(eventRangesOf('r/', 'channel', '__keyspace@3__:a*')).to.deep.equal([
      { flag: 'K', kind: 'key', text: 'r/3/a*' },
    ]);
  });

  it('fit one request, however many are wanted', () => {
    const range = tuple(
      constantFrom('key', 'prefix'),
      string({ unit: constantFrom('a', 'b', '😀'), maxLength: 30, size: 'max' }),
    );
    assert(
      property(array(range, { maxLength: 300, size: 'max' }), (drawn) => {
        const wanted = drawn.map(([kind, text]) => ({ kind, text: `r/0/${text}` }));
        const watched = fitted(wanted);
        return (
          watched.length < LIMITS.watchedRangesMax &&
          wanted.every((each) => watched.some((outer) => covers(outer, each)))
        );
      }),
      { numRuns: 20 },
    );
  });
});
