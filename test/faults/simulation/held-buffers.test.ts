import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { heldBuffersBytes } from './held-buffers.ts';

describe('the buffers of a process', () => {
  it('count while somebody holds them, and no longer', () => {
    // Other tests of this process may have left buffers behind.
    const beforeBytes = heldBuffersBytes(MIB);
    const holder: { buffers: Buffer[] } = { buffers: [Buffer.alloc(64 * MIB), Buffer.alloc(64 * MIB)] };
    expect(heldBuffersBytes(MIB)).to.be.at.least(128 * MIB);
    holder.buffers = [];
    expect(heldBuffersBytes(MIB)).to.be.below(beforeBytes + 64 * MIB);
  });
});
