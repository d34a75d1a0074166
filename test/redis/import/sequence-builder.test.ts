import { expect } from 'chai';
import { KIB, LIMITS, MIB } from '../../../lib/base/limits.ts';
import { SequenceBuilder } from '../../../lib/redis/import/sequence-builder.ts';
import { COMMAND_LIMITS } from '../../../lib/redis/evaluator/limits.ts';
import { encodeElement } from '../../../lib/redis/evaluator/stored/sequence-format.ts';
import { PagedStore } from '../evaluator/stored/paged-store.ts';

const LIMIT = { bytesMax: 64 * MIB, membersMax: 100_000, mayHavePages: true };

describe('the builder of an imported list', () => {
  it('hands out exactly the pages of the list, and holds few of them', () => {
    const builder = new SequenceBuilder('list', LIMIT);
    const store = new PagedStore(COMMAND_LIMITS.leafBytes);
    const elements: string[] = [];
    for (let step = 0; step < 300; step += 1) {
      const [count, length] = [
        [400, 50],
        [1, 3],
        [2, 5_000],
        [1, 600],
        [30, 130],
        [1, 2_100],
      ][step % 6]!;
      const added = Array.from({ length: count! }, (_, index) =>
        String(elements.length + index).padEnd(length!),
      );
      elements.push(...added);
      for (const [id, page] of builder.append(added.map(encodeElement))) store.pages.set(id, page);
      expect(builder.stored.pages.size).to.be.below(30);
    }
    store.value = builder.stored.value;
    for (const [id, page] of builder.stored.pages) store.pages.set(id, page);
    expect(store.height).to.be.above(1);
    expect([...store.pages.keys()].toSorted()).to.deep.equal(store.reachedIds().toSorted());
    expect(store.run(['lrange', 'k', '0', '-1'])).to.deep.equal([elements]);
  });

  for (const [name, limit, length] of [
    ['members', { ...LIMIT, membersMax: 1 }, 1],
    ['bytes', { ...LIMIT, bytesMax: 20 * KIB }, 20 * KIB],
    ['bytes without pages', { ...LIMIT, bytesMax: KIB, mayHavePages: false }, KIB],
    ['one value', LIMIT, LIMITS.valueBytesMax],
  ] as const) {
    it(`notices the limit of ${name}`, () => {
      const builder = new SequenceBuilder('list', limit);
      builder.append([encodeElement('a')]);
      expect(builder.exceedsLimit).to.equal(false);
      builder.append([encodeElement('x'.repeat(length))]);
      expect([builder.exceedsLimit, builder.hasOversizedMember]).to.deep.equal([true, name === 'one value']);
    });
  }
});
