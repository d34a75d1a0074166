import { expect } from 'chai';
import { DerivedKeys } from '../../../../lib/redis/primary/commands/derived-keys.ts';

const finish = (job: string): string[] => ['eval', 'finish', '2', 'queue', job];

describe('the prediction of derived keys', () => {
  let keys: DerivedKeys;

  beforeEach(() => {
    keys = new DerivedKeys();
    keys.learn([finish('job:1')], ['job:1:lock', 'job:2']);
  });

  it('appends the suffixes of the last run to the keys of each call', () => {
    expect(keys.predict([finish('job:7'), finish('job:8')])).to.deep.equal(['job:7:lock', 'job:8:lock']);
  });

  it('predicts nothing for another script, or for a call that lacks the key', () => {
    expect(keys.predict([finish('job:7').with(1, 'add'), ['eval', 'finish', '1', 'queue']])).to.deep.equal(
      [],
    );
  });

  it('does not repeat the prediction of a run that has failed', () => {
    keys.predict([finish('job:7')]);
    expect(keys.predict([finish('job:7')])).to.deep.equal([]);
  });
});
