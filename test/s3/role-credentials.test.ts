import { expect } from 'chai';
import { RoleCredentials } from '../../lib/s3/role-credentials.ts';
import { FakeClock } from '../support/fake-clock.ts';

describe('the key of a role', () => {
  const MINUTE_MS = 60_000;
  let clock: FakeClock;
  let role: RoleCredentials;
  let provider: { fetchCount: number; lifetimeMs: number; hangs: boolean };

  beforeEach(() => {
    clock = new FakeClock();
    provider = { fetchCount: 0, lifetimeMs: 60 * MINUTE_MS, hangs: false };
    role = new RoleCredentials(clock, {
      name: 'STS',
      fetchKey: async () => {
        if (provider.hangs) await new Promise(() => {});
        provider.fetchCount += 1;
        const expiration = new Date(clock.wallMs() + provider.lifetimeMs);
        return { accessKeyId: `key-${provider.fetchCount}`, secretAccessKey: 'secret', expiration };
      },
    });
  });

  it('is fetched once for many requests, and renewed before its end without any', async () => {
    provider.lifetimeMs = MINUTE_MS;
    await Promise.all([role.current(), role.current()]);
    await clock.advance(MINUTE_MS - 1);
    expect(await role.current()).to.include({ accessKeyId: 'key-2' });
  });

  it('makes no request wait for a renewal that hangs', async () => {
    await role.current();
    provider.hangs = true;
    await clock.advance(5 * MINUTE_MS + 1);
    const renewalFailure = 'STS gives no key for a role: no answer for 10 s';
    expect(await role.current()).to.include({ accessKeyId: 'key-1', renewalFailure });
    provider.hangs = false;
    await clock.advance(MINUTE_MS);
    expect(await role.current()).to.include({ accessKeyId: 'key-2', renewalFailure: undefined });
  });

  it('is renewed at the first request after a suspend', async () => {
    await role.current();
    clock.suspend(120 * MINUTE_MS);
    await role.current();
    await clock.settle();
    expect(await role.current()).to.include({ accessKeyId: 'key-2' });
  });

  it('is no longer renewed once it is closed', async () => {
    await role.current();
    role.close();
    await clock.advance(60 * MINUTE_MS);
    expect(provider.fetchCount).to.equal(1);
  });
});
