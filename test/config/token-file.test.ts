import { expect } from 'chai';
import { EventEmitter, once } from 'node:events';
import { mkdtemp, rename, rm, unlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type AccessToken, SCOPES } from '../../lib/protocol/access-token.ts';
import { ShiplogError } from '../../lib/base/errors.ts';
import {
  countScopes,
  describeScopes,
  formatToken,
  newToken,
  parseClientToken,
  parseTokens,
  readTokens,
  tokenWarnings,
} from '../../lib/config/token-file.ts';
import { createTokenReloader } from '../../lib/config/token-reloader.ts';
import type { FileReloader } from '../../lib/config/file-reloader.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import { RealDisk } from '../../lib/env/disk/real-disk.ts';
import { RealRandom } from '../../lib/env/real-environment.ts';

const ONE = '1'.repeat(32);
const TWO = `${'two-._~+/'.repeat(4)}==`;

describe('the file of access tokens', () => {
  it('has a token a line, several of a scope where they are replaced', () => {
    expect(
      parseTokens('t', `\uFEFF# ours\n\nadmin ${ONE}\r\n  client-read\t${TWO}  \nclient-read ${ONE}`),
    ).to.deep.equal([
      { scope: 'admin', secret: ONE },
      { scope: 'client-read', secret: TWO },
      { scope: 'client-read', secret: ONE },
    ]);
  });

  for (const [terms, warning] of [
    ['prefix=shop/*', 'no wildcard'],
    ['prefix="shop/"', 'quotation mark'],
    ['prefix=“shop/”', 'quotation mark'],
    ['prefix=shop/,shared/', 'separates nothing'],
    ['prefix=shop/|shared/', 'separates nothing'],
    ['prefix=shop:+quota=1GiB', 'separates nothing'],
    ['prefix=shop/ quota=10', 'means bytes'],
  ] as const) {
    it(`accepts ${terms} with a warning`, () => {
      const text = `# ours\nclient-write name=shop ${terms} ${ONE}`;
      expect(parseTokens('t', text)).to.have.length(1);
      expect(tokenWarnings('t', text).join())
        .to.include('t: line 2 ')
        .and.include(warning)
        .and.not.include(ONE);
    });
  }

  it('does not warn of plain terms, or of characters that are percent-encoded', () => {
    const text = `client-write name=shop prefix=shop/ prefix=%22a%2C%2A quota=10B ${ONE}`;
    expect(tokenWarnings('t', text)).to.deep.equal([]);
  });

  it('reads what it makes, and makes another one each time', () => {
    const made = SCOPES.map((scope) => newToken(scope, new RealRandom()));
    expect(parseTokens('t', made.map(formatToken).join('\n'))).to.deep.equal(made);
    expect(new Set(made.map(({ secret }) => secret)).size).to.equal(SCOPES.length);
    for (const { secret } of made) expect(secret).to.match(/^[\w-]{43}$/);
  });

  it('keeps a name and any prefixes in words that no client takes for a comment or for the token', () => {
    const prefixes = ['shop/', 'a b\n#100%=é\u00a0'];
    const token = newToken('client-write', new RealRandom(), { name: 'shop', prefixes });
    const line = formatToken(token);
    expect(line).to.equal(
      `client-write name=shop prefix=shop/ prefix=a%20b%0A%23100%25=é%C2%A0 ${token.secret}`,
    );
    expect(parseTokens('t', line)).to.deep.equal([token]);
    expect(parseClientToken('t', line)).to.equal(token.secret);
  });

  it('keeps a quota', () => {
    const line = `client-write name=a prefix=a/ quota=10GiB ${ONE}`;
    const [token] = parseTokens('t', line);
    expect(token!.quotaBytes).to.equal(10 * 2 ** 30);
    expect(formatToken(token!)).to.equal(line);
  });

  const wrong: readonly (readonly [title: string, text: string, message: RegExp])[] = [
    ['nothing', '# nothing\n\n', /^t has no token/],
    [
      'a token alone',
      `\n${ONE}`,
      /^t: line 2 does not begin with a scope, expected one of admin, replication, client-write, client-read/,
    ],
    ['an unknown scope', `root ${ONE}`, /^t: line 1 does not begin with a scope/],
    ['a scope alone', 'admin', /^t: line 1 has no token after the scope/],
    ['a short token', `admin ${ONE.slice(1)}`, /^t: line 1 has no token after the scope, expected 32 to 256/],
    ['a long token', `admin ${'l'.repeat(257)}`, /^t: line 1/],
    ['a token that no header can carry', `admin ${ONE}é`, /^t: line 1/],
    ['more than a token', `admin ${ONE} ${TWO}`, /^t: line 1/],
    ['an unknown word', `client-read prefixes=root/ ${ONE}`, /^t: line 1 has an unknown word/],
    ['a prefix after the token', `client-read ${ONE} prefix=root/`, /^t: line 1 .* as the last word/],
    ['an empty prefix', `client-read prefix= ${ONE}`, /^t: line 1 has an invalid prefix/],
    ['a broken escape in a prefix', `client-read prefix=root%/ ${ONE}`, /^t: line 1 has an invalid prefix/],
    ['a prefix for the whole cluster', `admin prefix=root/ ${ONE}`, /^t: line 1 has a prefix, which only/],
    ['an invalid name', `admin name=root! ${ONE}`, /^t: line 1 has an invalid name/],
    ['a quota without a name', `client-write prefix=a quota=1 ${ONE}`, /has a quota, which needs/],
    ['a quota without a prefix', `client-write name=a quota=1 ${ONE}`, /has a quota, which needs/],
    ['a quota for a reader', `client-read name=a prefix=a quota=1 ${ONE}`, /has a quota, which needs/],
    ['a quota of nothing', `client-write name=a prefix=a quota=0 ${ONE}`, /has an invalid quota/],
    ['a quota in an unknown unit', `client-write name=a prefix=a quota=1GB ${ONE}`, /has an invalid quota/],
    ['two quotas', `client-write name=a prefix=a quota=1 quota=2 ${ONE}`, /has several quotas/],
    ['two names', `admin name=root name=b ${ONE}`, /^t: line 1 has several names/],
    [
      'a limited token that another line would widen',
      `client-read prefix=root/ ${ONE}\nclient-read ${ONE}`,
      /^t: line 2 repeats a token/,
    ],
  ];
  for (const [title, text, message] of wrong) {
    it(`refuses ${title}, and repeats none of it`, () => {
      expect(() => parseTokens('t', text))
        .to.throw(ShiplogError, message)
        .with.property('message')
        .that.satisfies(
          (said: string) => !said.includes('1111') && !said.includes('llll') && !said.includes('root'),
        );
    });
  }

  it('says how many there are of each scope', () => {
    const tokens = parseTokens('t', `admin ${ONE}\nclient-read ${ONE}\nclient-read ${TWO}`);
    expect(describeScopes(tokens)).to.equal(
      'admin 1, replication none, client-write none, client-read 2, monitor none',
    );
    expect(countScopes(tokens)).to.deep.equal({
      admin: 1,
      replication: 0,
      'client-write': 0,
      'client-read': 2,
      monitor: 0,
    });
  });

  it('gives a client the only token, the admin token, or else the first', () => {
    expect(parseClientToken('t', `${ONE}\n`)).to.equal(ONE);
    expect(parseClientToken('t', `client-write ${ONE}\nclient-read ${TWO}\n`)).to.equal(ONE);
    expect(parseClientToken('t', `client-write ${ONE}\nadmin ${TWO}\n`)).to.equal(TWO);
    expect(() => parseClientToken('t', 'secret')).to.throw(
      ShiplogError,
      /^t: line 1 does not begin with a scope/,
    );
  });

  describe('while a node runs', () => {
    let directory: string;
    let file: string;
    let events: EventEmitter;
    let log: string[];
    let watch: FileReloader;

    beforeEach(async () => {
      directory = await mkdtemp(join(tmpdir(), 'shiplog-tokens-'));
      file = join(directory, 'tokens');
      events = new EventEmitter();
      log = [];
      await writeFile(file, `admin ${ONE}\n`);
      watch = createTokenReloader({
        clock: new RealClock(),
        disk: new RealDisk(),
        file,
        tokens: await readTokens(new RealDisk(), file),
        onChange: (tokens) => {
          log.push(describeScopes(tokens));
          events.emit('told', tokens);
        },
        onInvalid: (error) => {
          log.push(error.message);
          events.emit('told', error);
        },
      });
    });
    afterEach(async () => {
      await watch.close();
      await rm(directory, { recursive: true });
    });

    async function told(): Promise<unknown> {
      return ((await once(events, 'told')) as [unknown])[0];
    }

    it('applies changes, also if the file is replaced', async () => {
      await writeFile(file, `admin ${ONE}\nadmin ${TWO}\n`);
      expect(await told()).to.deep.equal([
        { scope: 'admin', secret: ONE },
        { scope: 'admin', secret: TWO },
      ] satisfies AccessToken[]);
      await writeFile(`${file}.new`, `admin ${TWO}\n`);
      await rename(`${file}.new`, file);
      expect(await told()).to.deep.equal([{ scope: 'admin', secret: TWO }] satisfies AccessToken[]);
    });

    it('changes nothing while the file is empty, wrong or gone: no token must not mean that none is needed', async () => {
      await writeFile(file, '');
      expect(await told()).to.be.instanceOf(ShiplogError);
      await writeFile(file, 'admin short\n');
      expect(await told()).to.be.instanceOf(ShiplogError);
      await unlink(file);
      expect(await told()).to.be.instanceOf(Error);
      await writeFile(file, `admin ${ONE}\n# as before\n`);
      await new Promise((resolve) => setTimeout(resolve, 400));
      await writeFile(file, `client-read ${ONE}\n`);
      await told();
      expect(log.slice(3)).to.deep.equal([
        'admin none, replication none, client-write none, client-read 1, monitor none',
      ]);
    });
  });
});
