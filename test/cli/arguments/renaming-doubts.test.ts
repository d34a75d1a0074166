import { expect } from 'chai';
import { doubtAboutAdding, doubtAboutStripping } from '../../../lib/cli/arguments/renaming-doubts.ts';

describe('a prefix that renames keys', () => {
  it("causes a warning if it strips only a part of a database's prefix, or leaves a separator", () => {
    expect(doubtAboutStripping('redis/0/session:', 'redis/0')).to.equal(
      '--strip-prefix removes exactly its text, so "redis/0/session:1" arrives as "/session:1"; ' +
        'to keep the names, pass --strip-prefix redis/0/',
    );
    expect(doubtAboutStripping('redis/0/', 'redis/')).to.include('arrives as "0/1"');
    expect(doubtAboutStripping('shop:', 'shop')).to.include('arrives as ":1"; end it with its separator');
  });

  it('causes a warning if it runs into the names, or just misses a database', () => {
    expect(doubtAboutAdding('shop')).to.include('arrives as "shopsession:1"');
    for (const added of ['redis/3', 'redis/3:', '/redis/3/']) {
      expect(doubtAboutAdding(added), added).to.include('pass --add-prefix redis/3/');
    }
  });

  it('causes no warning if it is empty, or ends with a separator', () => {
    for (const prefix of ['', 'redis/0/', 'redis/0/session:']) {
      expect(doubtAboutStripping('redis/0/session:', prefix), prefix).to.equal(undefined);
      expect(doubtAboutAdding(prefix), prefix).to.equal(undefined);
    }
  });
});
