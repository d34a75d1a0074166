import { expect } from 'chai';

import { ConfirmationDecoder, encodeConfirmation } from '../../../lib/cluster/replication/confirmation.ts';

describe('ConfirmationDecoder', () => {
  it('keeps only the known fields of what a replica says about its table', () => {
    const table = { isSound: true, lsn: 3, later: 'field' };
    const known = { epochId: 'e'.repeat(32), durableLsn: 3, appliedLsn: 3, isReady: true };
    const [confirmation] = new ConfirmationDecoder().push(encodeConfirmation({ ...known, table }));
    expect(confirmation!.table).to.deep.equal({ isSound: true, lsn: 3 });
  });
});
