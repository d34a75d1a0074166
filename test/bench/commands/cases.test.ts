import { expect } from 'chai';
import { loadInterpreter } from '../../../lib/redis/evaluator/lua/interpreter.ts';
import { CASES, fillingOf, missingCommands, transactionOf } from './cases.ts';
import { evaluatorWith } from './subjects.ts';

const SIZE = 100;

describe('the benchmark of commands', () => {
  it('has a case for each data command', () => {
    expect(missingCommands()).to.deep.equal([]);
  });

  it('runs each case without an error reply', async () => {
    const interpreter = await loadInterpreter({ stepsMax: 1_000_000, memoryMib: 256 });
    const run = evaluatorWith(fillingOf(SIZE), interpreter);
    for (const each of CASES) {
      const twoCalls = transactionOf(each, 2 * each.rarity, SIZE);
      expect(() => run(twoCalls), each.title).not.to.throw();
    }
  });
});
