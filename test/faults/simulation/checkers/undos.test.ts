import { expect } from 'chai';
import { parsePosition } from '../../../../lib/protocol/position.ts';
import { codesOf } from '../../histories/small-records.ts';
import { truthOf } from './small-truth.ts';
import { checkUndos } from './undos.ts';

describe('check of undos', () => {
  it('accepts a key that is as before the mistake, or as a client wrote it later', () => {
    expect(judge('a=right', { isDone: true })).to.deep.equal([]);
    expect(judge('a=later', { isDone: true })).to.deep.equal([]);
  });

  it('lets a mistake remain only if the undo was not acknowledged', () => {
    expect(judge('b=other', { isDone: false })).to.deep.equal([]);
    expect(judge('b=other', { isDone: true })).to.deep.equal(['wrong-undo']);
  });

  it('finds a later write that an undo has overwritten', () => {
    expect(judge('a=later a=right', { isDone: false })).to.deep.equal(['wrong-undo']);
  });
});

function judge(afterMistake: string, { isDone }: { readonly isDone: boolean }): readonly string[] {
  const { log } = truthOf({ log: `1.aaaa: a=right a=wrong ${afterMistake}` });
  const undo = { prefix: 'a', to: parsePosition('1.aaaa-2')!, until: parsePosition('1.aaaa-3')!, isDone };
  return codesOf(checkUndos([undo], log));
}
