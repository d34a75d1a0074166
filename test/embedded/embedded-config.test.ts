import { expect } from 'chai';
import { GIB, MIB } from '../../lib/base/limits.ts';
import { embeddedConfig } from '../../lib/embedded/embedded-config.ts';

describe('the configuration of an embedded node', () => {
  it('has a small cache, unless its options ask for more', () => {
    const flags = { dataDir: '/data' };
    expect(embeddedConfig({ flags }).cacheBytes).to.be.within(16 * MIB, 64 * MIB);
    expect(embeddedConfig({ flags, file: 'options' }, '{"cacheBytes": "1GiB"}').cacheBytes).to.equal(GIB);
  });
});
