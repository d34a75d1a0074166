import { expect } from 'chai';
import { PrimaryReplaced, SitePrimary } from '../../../lib/redis/import/follow/site-primary.ts';
import { parseRedisUrl } from '../../../lib/redis/import/redis-address.ts';

function infoWith(changes: Readonly<Record<string, string>> = {}): string {
  const fields = { run_id: 'a1', role: 'master', connected_slaves: '1', master_replid2: 'b1', ...changes };
  return Object.entries(fields)
    .map(([name, value]) => `${name}:${value}\r\n`)
    .join('');
}

function followed(info = infoWith()): SitePrimary {
  const primary = new SitePrimary(parseRedisUrl('redis://127.0.0.1'));
  primary.check(info);
  return primary;
}

const hello = (epoch: number): string => `127.0.0.1,26379,c0ffee,9,site,127.0.0.1,6379,${epoch}`;

describe('SitePrimary', () => {
  for (const [event, changes] of Object.entries({
    'has restarted': { run_id: 'a2' },
    'has become a replica': { role: 'slave' },
    'was a replica meanwhile': { master_replid2: 'b2' },
  })) {
    it(`refuses a server that ${event}`, () => {
      expect(() => followed().check(infoWith(changes))).to.throw(PrimaryReplaced, event);
    });
  }

  it('accepts a server that has lost its replica and freed its backlog', () => {
    const primary = followed();
    primary.check(infoWith({ connected_slaves: '0', master_replid2: '0000' }));
    primary.checkReconnection();
    expect(primary.mayBeCutOff).to.equal(false);
  });

  it('refuses a reconnection to a server that hides its run', () => {
    expect(() => followed('role:master').checkReconnection()).to.throw(PrimaryReplaced, 'tells no run_id');
  });

  it('takes only a higher epoch of Sentinel for a failover', () => {
    const primary = followed();
    for (const message of [hello(3), hello(2), hello(3), 'other text']) primary.noteSentinel(message);
    primary.check(infoWith());
    primary.noteSentinel(hello(4));
    expect(() => primary.check(infoWith())).to.throw(PrimaryReplaced, 'was replaced by Sentinel');
  });

  it('doubts a server whose replica has left, until a Sentinel speaks again', () => {
    const primary = followed();
    primary.noteSentinel(hello(3));
    primary.check(infoWith({ connected_slaves: '0' }));
    expect(primary.mayBeCutOff).to.equal(true);
    primary.noteSentinel(hello(3));
    expect(primary.mayBeCutOff).to.equal(false);
  });
});
