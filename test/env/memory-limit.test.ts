import { totalmem } from 'node:os';
import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { GIB, MIB } from '../../lib/base/limits.ts';
import { cgroupLimitBytes } from '../../lib/env/cgroup-limit.ts';
import { defaultCacheBytes, memoryLimitBytes, memoryScale } from '../../lib/env/memory-limit.ts';

describe('the memory limit', () => {
  afterEach(() => restore());

  it("is the container's, or the machine's if that is less or the only one", () => {
    const constrained = stub(process, 'constrainedMemory');
    const limits = [64 * MIB, 2 ** 64, 0].map((bytes) => (constrained.returns(bytes), memoryLimitBytes()));
    const otherBytes = Math.min(totalmem(), cgroupLimitBytes());
    expect(limits).to.deep.equal([64 * MIB, otherBytes, otherBytes]);
  });

  it('gives the row cache a quarter from 1,280 MiB on, and less where the rest of the node needs it', () => {
    const limits = [128 * GIB, 24 * GIB, 1_280 * MIB, 1_100 * MIB, GIB, 640 * MIB, 512 * MIB, 256 * MIB];
    const sizesMib = limits.map((bytes) => defaultCacheBytes(bytes) / MIB);
    expect(sizesMib).to.deep.equal([16_384, 6_144, 320, 140, 64, 32, 16, 16]);
  });

  it('scales caches down below 1 GiB, but not for the part that a kernel takes', () => {
    const limits = [64 * GIB, 950 * MIB, 768 * MIB, 640 * MIB, 512 * MIB, 256 * MIB];
    expect(limits.map((bytes) => memoryScale(bytes))).to.deep.equal([1, 1, 0.5, 0.5, 0.25, 0.25]);
  });
});
