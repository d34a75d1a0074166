import { expect } from 'chai';
import * as fc from 'fast-check';
import type { Argv } from '../../../../lib/redis/evaluator/resp/argv.ts';
import { type Draft, View } from '../../../../lib/redis/evaluator/view/view.ts';
import { COLLECTION_MARK } from '../../../../lib/protocol/collection-mark.ts';
import { PagedStore } from './paged-store.ts';

const LEAF_BYTES = 16 * 1024;

/** A transaction of one command encodes its draft at once. */
function expectLikeOneByOne(commands: readonly Argv[]): PagedStore {
  const [together, alone] = [new PagedStore(LEAF_BYTES), new PagedStore(LEAF_BYTES)];
  expect(together.run(...commands)).to.deep.equal(commands.flatMap((argv) => alone.run(argv)));
  expect(together.value).to.equal(alone.value);
  return together;
}

describe('a string that a transaction changes in place', () => {
  let encodeCount = 0;

  class Tally implements Draft {
    length = 0;

    encode(): string {
      encodeCount += 1;
      return '|'.repeat(this.length);
    }
  }

  function viewAfterTallies(keys: readonly string[]): View {
    const view = new View({ items: new Map(keys.map((key) => [key, undefined])), nowMs: 0 }, undefined);
    encodeCount = 0;
    for (const key of keys) {
      const tally = view.draft(key, Tally);
      tally.length += 1;
      view.saveDraft(key, tally);
    }
    return view;
  }

  it('is encoded once for many changes', () => {
    const view = viewAfterTallies(['k', 'k', 'k']);
    view.encodeCollections();
    expect([view.writes.get('k')?.value, encodeCount]).to.deep.equal(['|||', 1]);
  });

  it('is encoded early if the view has too many drafts', () => {
    const view = viewAfterTallies(Array.from({ length: 300 }, (_, index) => String(index)));
    expect([view.writes.get('0')?.value, encodeCount]).to.deep.equal(['|', 300 - 256]);
  });

  it('gives the replies and the value of single commands', () => {
    const part = fc.constantFrom('', 'a', '12', '\xff\0', 'HYLL', COLLECTION_MARK);
    const offset = fc.nat(40).map(String);
    const index = fc.integer({ min: -50, max: 50 }).map(String);
    const whole = ['get', 'strlen', 'del', 'incr', 'pfcount', 'pfmerge', 'pfadd', 'persist', 'type'];
    const command: fc.Arbitrary<Argv> = fc.oneof(
      fc
        .tuple(fc.constantFrom('append', 'pfadd', 'set', 'sadd'), part)
        .map(([verb, one]) => [verb, 'k', one]),
      fc.tuple(offset, part).map((rest) => ['setrange', 'k', ...rest]),
      fc.tuple(index, index).map((rest) => ['getrange', 'k', ...rest]),
      fc.tuple(offset, index).map((rest) => ['bitfield', 'k', 'incrby', 'i13', ...rest, 'get', 'u9', '30']),
      fc.constantFrom(...whole).map((verb) => [verb, 'k']),
    );
    const property = fc.property(fc.array(command, { maxLength: 15, size: 'max' }), (commands) => {
      expectLikeOneByOne(commands);
    });
    fc.assert(property, { numRuns: 100, includeErrorInReport: true });
  });

  it('turns into a dense HyperLogLog with the same command', () => {
    const commands = Array.from({ length: 200 }, (_, call) => [
      'pfadd',
      'k',
      ...Array.from({ length: 10 }, (_each, index) => `${call}:${index}`),
    ]);
    expect(expectLikeOneByOne(commands.slice(0, 150)).value).to.match(/^HYLL\x01/);
    expect(expectLikeOneByOne(commands).value).to.match(/^HYLL\0/);
  });
});
