import { expect } from 'chai';
import { nameOf, parseRedisUrl } from '../../../lib/redis/import/redis-address.ts';
import { shiplog } from '../../cli/shiplog-process.ts';

describe('the URL of a Redis server', () => {
  it('needs only a host', () => {
    expect(parseRedisUrl('redis://cache')).to.deep.equal({
      host: 'cache',
      port: 6379,
      usesTls: false,
      user: undefined,
      password: undefined,
      database: undefined,
    });
  });

  it('may name TLS, a user, an encoded password, an IPv6 address, a port and a database', () => {
    const address = parseRedisUrl('rediss://ann:p%2Fw%23@[::1]:7000/3', 'unused');
    expect(address).to.deep.equal({
      host: '::1',
      port: 7000,
      usesTls: true,
      user: 'ann',
      password: 'p/w#',
      database: 3,
    });
    expect(nameOf(address)).to.equal('Redis at [::1]:7000');
  });

  it('has a password without a user in either spelling', () => {
    for (const url of ['redis://:word@cache:1', 'valkey://word@cache:1']) {
      expect(parseRedisUrl(url)).to.include({ user: undefined, password: 'word' });
    }
  });

  it('leaves the password of a user to the environment', () => {
    expect(parseRedisUrl('redis://ann:@cache', 'word')).to.include({ user: 'ann', password: 'word' });
  });

  for (const url of [
    'redis://',
    'redis://:se/cret@cache',
    'redis://ann:123/secret@cache',
    'redis://ann:123#secret@cache',
    'redis://:secret%@cache',
    'redis://cache?password=secret',
    'redis://cache/first',
  ]) {
    it(`is refused without being quoted: ${url}`, () => {
      expect(() => parseRedisUrl(url)).to.throw(/^the Redis URL is malformed(?!.*cret)/);
    });
  }

  it('keeps its password secret if the scheme is mistyped', async () => {
    expect(await shiplog(['import', 'reddis://:secret@cache'])).to.include({
      code: 1,
      stderr: 'shiplog: reddis://***@cache is no file, and no URL that begins with redis:// or rediss://\n',
    });
  });
});
