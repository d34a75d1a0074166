import { expect } from 'chai';
import { completeAddress } from '../../../lib/cli/connection/node-address.ts';
import { defaultUrl } from '../../../lib/cli/connection/node-client.ts';
import { createTestContext } from '../test-context.ts';

const SECURE = { urls: ['https://db1:4455', 'https://db2:4466'], hasToken: true, hasCa: false };
const PLAIN = { urls: ['http://db1:4455'], hasToken: true, hasCa: true };
const ONLY_CA = { urls: [], hasToken: true, hasCa: true };
const NOTHING = { urls: [], hasToken: true, hasCa: false };

describe('an address without a scheme', () => {
  it('means the URL that SHIPLOG_URL has for it', () => {
    for (const address of ['db2', 'DB2', 'db2:4466', 'db2:4466/']) {
      expect(completeAddress(address, { ...SECURE, hasToken: false })).to.equal('https://db2:4466');
    }
  });

  it('takes the scheme and the port of SHIPLOG_URL', () => {
    expect(completeAddress('db3', SECURE)).to.equal('https://db3:4455');
    expect(completeAddress('[fd00::3]', SECURE)).to.equal('https://[fd00::3]:4455');
    expect(completeAddress('db3:80', SECURE)).to.equal('https://db3:80');
    expect(completeAddress('db3', PLAIN)).to.equal('http://db3:4455');
  });

  it('means HTTPS for a token with a CA, also within SHIPLOG_URL', () => {
    expect(completeAddress('db3', ONLY_CA)).to.equal('https://db3:4455');
    const context = { ...createTestContext({ SHIPLOG_URL: 'db3:4466' }), givenCredentials: () => ONLY_CA };
    expect(defaultUrl(context)).to.equal('https://db3:4466');
  });

  it('means HTTP if nothing asks for TLS, or if it has a port and there is no token', () => {
    expect(completeAddress('proxy', NOTHING)).to.equal('http://proxy');
    expect(completeAddress('db3:4455', NOTHING)).to.equal('http://db3:4455');
    expect(completeAddress('db3:4455', { ...SECURE, hasToken: false })).to.equal('http://db3:4455');
  });
});
