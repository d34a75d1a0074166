import { expect } from 'chai';
import { missingCommands } from './cases.ts';

describe('the benchmark of commands', () => {
  it('has a case for each data command', () => {
    expect(missingCommands()).to.deep.equal([]);
  });
});
