import { expect } from 'chai';
import { loggedKey, loggedMessage, loggedRange } from '../../../lib/env/observe/logged-key.ts';
import { throttledWarnings } from '../../../lib/redis/gateway/observe/gateway-log.ts';
import { DamagedRowError } from '../../../lib/storage/table/check/table-damage.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('a key in a log', () => {
  it('shows only its first folder, if that is short', () => {
    expect(loggedKey('hello')).to.equal('#2cf24dba');
    for (const [key, shown] of [
      ['session/abc/cart', 'session/#'],
      ['sess:abc', 'sess:#'],
      ['redis/0/sess:abc', 'redis/0/sess:#'],
      ['0123456789abcdef/cart', '#'],
      ['cache/', 'cache/'],
    ] as const) {
      expect(loggedKey(key).replace(/(?<=#)[\da-f]{8}$/, '')).to.equal(shown);
    }
  });

  it('is hidden in a range, unless it is a prefix of short folders', () => {
    const [long, from] = ['session/0123456789abcdef/', 'session/abc'];
    expect(loggedRange({ prefix: 'shop/old/' })).to.deep.equal({ prefix: 'shop/old/' });
    expect(loggedRange({ prefix: long, from })).to.deep.equal({
      prefix: loggedKey(long),
      from: loggedKey(from),
    });
  });

  it('is found in the quotes and the paths of an error', () => {
    const logged = loggedKey('session/a b');
    expect(loggedMessage(new Error('no key "session/a b" here'))).to.equal(`no key "${logged}" here`);
    expect(loggedMessage('POST http://a:1/set/session%2Fa%20b: reset')).to.equal(
      `POST http://a:1/set/${logged}: reset`,
    );
    expect(loggedMessage(`got ${JSON.stringify('a"secret')} and "secret`)).not.to.include('secret');
  });

  it("is hidden in a damaged row's error, by the same hash wherever that is logged", () => {
    const error = new DamagedRowError('session/a"b');
    expect(error.message).to.include(`"${loggedKey(error.key)}"`);
    expect(loggedMessage(error)).to.equal(error.message);
  });

  it("is found in a gateway's warning about a collection", () => {
    const lines: string[] = [];
    const warn = throttledWarnings(new FakeClock(), { warn: (line) => lines.push(line), info() {} });
    warn("the hash 'cart:ann's' has passed half of the limit");
    expect(lines).to.deep.equal([`the hash '${loggedKey("cart:ann's")}' has passed half of the limit`]);
  });
});
