import { expect } from 'chai';

import { DiskFullError, ShiplogError } from '../../lib/base/errors.ts';
import { exitCodeOf } from '../../lib/cli/exit-codes.ts';
import { describeSystemError } from '../../lib/env/system-error.ts';

describe('exit codes', () => {
  it('distinguish a broken disk, so that the node is not restarted on it', () => {
    const cause = Object.assign(new Error('EIO: i/o error, write'), { code: 'EIO' });
    expect(exitCodeOf(describeSystemError(cause, 'write to', '/data/node.json.tmp'))).to.equal(67);
    expect(exitCodeOf(new Error('the identity is not saved', { cause }))).to.equal(67);
    const sqliteError = Object.assign(new Error('disk I/O error'), { code: 'SQLITE_IOERR_READ' });
    expect(exitCodeOf(new Error('can not lock /data/lock: disk I/O error', { cause: sqliteError }))).to.equal(
      67,
    );
  });

  it('distinguish a missing address, which a restart may fix, from a lock file of another user', () => {
    expect(exitCodeOf(new ShiplogError('no-such-address', "can't listen on 10.0.0.1"))).to.equal(75);
    const sqliteError = Object.assign(new Error('unable to open database file'), { code: 'SQLITE_CANTOPEN' });
    expect(exitCodeOf(new Error('can not lock /data/lock', { cause: sqliteError }))).to.equal(77);
  });

  it('report a full disk, whichever layer detected it', () => {
    expect(exitCodeOf(new DiskFullError('SQLite found no space: database or disk is full'))).to.equal(74);
  });
});
