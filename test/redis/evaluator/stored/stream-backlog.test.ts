import { expect } from 'chai';
import { MIB } from '../../../../lib/base/limits.ts';
import { COMMAND_LIMITS } from '../../../../lib/redis/evaluator/limits.ts';
import { GATEWAY_LIMITS } from '../../../../lib/redis/gateway/limits.ts';
import { PagedStore } from './paged-store.ts';

function streamOf(batchCount: number, batchSize: number, value: string): PagedStore {
  const store = new PagedStore(COMMAND_LIMITS.leafBytes);
  store.run(['xgroup', 'create', 'k', 'g', '0', 'mkstream']);
  const batch = Array.from({ length: batchSize }, () => ['xadd', 'k', '*', 'f', value]);
  for (let count = 0; count < batchCount; count += 1) store.run(...batch);
  return store;
}

/** Returns the first and the last id of each stream in the reply. */
function read(store: PagedStore, command: string): string {
  const { keyed } = store.run(command.split(' '))[0] as unknown as { keyed: [string, [id: string][]][] };
  return keyed.map(([, entries]) => `${entries[0]![0]} to ${entries.at(-1)![0]}`).join(', ');
}

describe('a backlog that exceeds one reply (slow)', () => {
  it('reaches a consumer in parts, both as new and as pending entries', () => {
    const store = streamOf(7, 10, 'x'.repeat(MIB));
    for (const ids of [
      ['>', '>'],
      ['0', '0-63'],
    ]) {
      const parts = ids.map((id) => read(store, `xreadgroup group g ann streams k ${id}`));
      expect(parts).to.deep.equal(['0-1 to 0-63', '0-64 to 0-70']);
    }
    expect(store.run(['xpending', 'k', 'g'])).to.deep.equal([[70, '0-1', '0-70', [['ann', '70']]]]);
  });

  it('is not read whole, and the streams of a command share the reply', () => {
    const store = streamOf(13, 10, 'x'.repeat(MIB));
    expect(read(store, 'xread streams k k 0-120 0')).to.equal('0-121 to 0-130, 0-1 to 0-53');
    expect(store.cost.readBytes).to.be.below(GATEWAY_LIMITS.readPageBytesMax);
  });

  it('reaches a consumer in parts if its entries are small', () => {
    const store = streamOf(21, 10_000, 'x');
    const parts = [1, 2].map(() => read(store, 'xreadgroup group g ann streams k >'));
    expect(parts).to.deep.equal(['0-1 to 0-200000', '0-200001 to 0-210000']);
  });
});
