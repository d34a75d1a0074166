import { expect } from 'chai';
import { type CollectionHistory, type CollectionState, flawIn } from './collection-check.ts';

const BEFORE: CollectionState = { total: null, markers: ['0', '0'], counters: ['2', null] };
const AFTER: CollectionState = { total: '1', markers: [null, null], counters: ['1', null] };
const HISTORY: CollectionHistory = {
  script: 'unknown',
  increments: ['acknowledged', 'acknowledged', 'unknown', 'refused'],
};

describe('the check of large scripts', () => {
  it('accepts all or nothing of a script without a reply', () => {
    expect([flawIn(BEFORE, HISTORY), flawIn(AFTER, HISTORY)]).to.deep.equal([undefined, undefined]);
  });

  it('finds a script that is applied in part', () => {
    for (const state of [BEFORE, AFTER]) {
      expect(flawIn({ ...state, markers: ['0', null] }, HISTORY)).to.include('1 of 2 markers');
    }
  });

  it('finds an increment that is lost, or counted twice', () => {
    expect(flawIn({ ...AFTER, total: '0' }, HISTORY)).to.include('counts 1 increments');
    expect(flawIn({ ...AFTER, total: '3' }, HISTORY)).to.include('counts 4 increments');
  });

  it('finds a false reply', () => {
    expect(flawIn(BEFORE, { ...HISTORY, script: 'acknowledged' })).to.include('was acknowledged');
    expect(flawIn(AFTER, { ...HISTORY, script: 'refused' })).to.include('was refused');
  });
});
