import { expect } from 'chai';

import { ConfirmationDecoder, ConfirmationEncoder } from '../../../lib/cluster/replication/confirmation.ts';
import type { Confirmation } from '../../../lib/cluster/membership/follower.ts';
import { encodeConfirmation } from './encode-confirmation.ts';

describe('ConfirmationDecoder', () => {
  it('keeps only the known fields of what a replica says about its table', () => {
    const table = { isSound: true, lsn: 3, later: 'field' };
    const known = { epochId: 'e'.repeat(32), durableLsn: 3, appliedLsn: 3, isReady: true };
    const [confirmation] = new ConfirmationDecoder().push(encodeConfirmation({ ...known, table }));
    expect(confirmation!.table).to.deep.equal({ isSound: true, lsn: 3 });
  });
});

describe('short confirmation lines', () => {
  const first: Confirmation = {
    epochId: 'e'.repeat(32),
    durableLsn: 3,
    appliedLsn: 3,
    isReady: true,
    listCount: 2,
    clockAheadMs: 900,
    table: { isSound: true, lsn: 1 },
  };
  const next = { ...first, durableLsn: 4, appliedLsn: 4 };

  function linesOf(...confirmations: readonly Confirmation[]): Buffer[] {
    const encoder = new ConfirmationEncoder();
    return confirmations.map((confirmation) => encoder.encode(confirmation));
  }

  function decode(...lines: readonly Buffer[]): Confirmation[] {
    return [...new ConfirmationDecoder().push(Buffer.concat(lines))];
  }

  it('repeat the state of the last full line, but nothing about its lease or heartbeat', () => {
    const lines = linesOf({ ...first, leaseRequest: 1, receivedGrant: 1, leaseMsMax: 700, echoMs: 5 }, next);
    expect(lines[1]!.toString()).to.equal('48206e3d 4\n');
    expect(decode(...lines)[1]).to.deep.equal(next);
  });

  it('are not used if anything but the LSN is new', () => {
    const changes: readonly Partial<Confirmation>[] = [
      { epochId: 'f'.repeat(32) },
      { appliedLsn: 3 },
      { isReady: false },
      { listCount: 0 },
      { clockAheadMs: undefined },
      { table: { isSound: false, lsn: 1 } },
      { table: { isSound: true, lsn: 2 } },
      { leaseRequest: 0 },
      { receivedGrant: 1 },
      { echoMs: 0 },
    ];
    for (const change of changes) {
      expect(linesOf(first, { ...next, ...change })[1]).to.deep.equal(
        encodeConfirmation({ ...next, ...change }),
      );
    }
  });

  it('are refused if they are damaged, or follow no full line or another one', () => {
    const [full, short] = linesOf(first, next) as [Buffer, Buffer];
    const damaged = Buffer.from(short.toString().replace(' 4', ' 5'));
    for (const lines of [
      [full, damaged],
      [short],
      [encodeConfirmation({ ...first, isReady: false }), short],
    ]) {
      expect(() => decode(...lines)).to.throw('not a confirmation');
    }
  });
});
