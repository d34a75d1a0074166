import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import { PrefixMeters } from '../../../../lib/storage/sqlite/write/prefix-meters.ts';

describe('prefix meters', () => {
  it('take only committed changes of keys that the count has passed, and keep their count', () => {
    const database = new SqliteDatabase(':memory:');
    database.exec("CREATE TABLE kv(key, value); INSERT INTO kv VALUES ('a\uffff', 'x'), ('a😀', 'x')");
    const meters = new PrefixMeters();
    meters.choose(['a']);
    meters.count(database, 1);
    database.close();
    meters.note('a1', () => 1_000);
    meters.noteRollback();
    meters.note('a\uffff', () => 10);
    meters.note('a😀', () => 100);
    meters.noteCommit();
    meters.choose(['b', 'a']);
    expect(meters.sizes.get('a')).to.deep.equal({ bytes: 15, isCounting: true });
  });
});
