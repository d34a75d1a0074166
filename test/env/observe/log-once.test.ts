import { expect } from 'chai';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { LogOnce } from '../../../lib/env/observe/log-once.ts';

describe('LogOnce', () => {
  it('is logged when it begins, becomes another one, or comes back, and not when only its numbers change', () => {
    const reasons: unknown[] = [];
    const trouble = new LogOnce(
      { ...SILENT_LOGGER, warn: (_message, { reason } = {}) => void reasons.push(reason) },
      'it does not work',
    );
    for (const reason of [
      '12 bytes are free',
      '9 bytes are free',
      'the disk is gone',
      'the disk is gone',
      '7 bytes are free',
    ]) {
      trouble.note(new Error(reason));
    }
    trouble.end();
    trouble.note(new Error('7 bytes are free'));
    expect(reasons).to.deep.equal([
      '12 bytes are free',
      'the disk is gone',
      '7 bytes are free',
      '7 bytes are free',
    ]);
  });
});
