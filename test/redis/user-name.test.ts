import { expect } from 'chai';
import { startLocalGateway } from './local-gateway.ts';
import { Wire } from './wire.ts';

/** No command of these tests reaches a node. */
const NODES = [{ url: 'http://node' }];
const OPTIONS = { password: 'secret', access: { fetch: () => Promise.reject(new Error('no node')) } };

describe('a user name at the gateway', () => {
  it('is named as the fault in the reply and the log, whatever the password is', async () => {
    await using gateway = await startLocalGateway(NODES, OPTIONS);
    using wire = new Wire(gateway.port);
    const reply = await wire.call('auth', 'shop', 'secret');
    expect(reply).to.match(/^-WRONGPASS invalid username-password pair .*only the user "default"/);
    expect(await wire.call('auth', 'shop', 'wrong')).to.equal(reply);
    expect(await wire.call('hello', '3', 'auth', 'shop', 'secret')).to.equal(reply);
    expect(await wire.call('ping')).to.match(/^-NOAUTH/);
    expect(gateway.log).to.have.length(1);
    expect(gateway.log[0]).to.include('"default"').and.not.include('shop');
  });

  it('may be "worker", with the same password', async () => {
    await using gateway = await startLocalGateway(NODES, OPTIONS);
    using wire = new Wire(gateway.port);
    await wire.call('auth', 'secret');
    expect(await wire.call('auth', 'worker', 'wrong')).to.match(/^-WRONGPASS/);
    expect(await wire.call('client', 'info')).to.include('user=default');
    expect(await wire.call('auth', 'worker', 'secret')).to.equal('+OK');
    expect(await wire.call('client', 'info')).to.include('user=worker');
  });

  it('is always "worker" with --for-workers, which still needs the password', async () => {
    await using gateway = await startLocalGateway(NODES, { ...OPTIONS, hasOnlyWorkers: true });
    using wire = new Wire(gateway.port);
    expect(await wire.call('ping')).to.match(/^-NOAUTH/);
    await wire.call('auth', 'secret');
    expect(await wire.call('client', 'info')).to.include('user=worker');
  });

  it('is not blamed for a wrong password', async () => {
    await using gateway = await startLocalGateway(NODES, OPTIONS);
    using wire = new Wire(gateway.port);
    expect(await wire.call('auth', 'default', 'wrong')).to.equal(
      '-WRONGPASS invalid username-password pair or user is disabled.',
    );
    expect(await wire.call('auth', 'default', 'secret')).to.equal('+OK');
    expect(gateway.log).to.deep.equal([]);
  });
});
