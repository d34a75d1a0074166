import { expect } from 'chai';
import { messageOf } from '../../lib/base/errors.ts';
import { readCredentialFile } from '../../lib/cli/connection/credential-file.ts';
import { TokenSource } from '../../lib/client/routing/token-source.ts';
import { decodeConfigFile } from '../../lib/config/config-file.ts';
import { parseOptions } from '../../lib/config/parse-options.ts';

describe('a file that is read whole', () => {
  const ENDLESS = '/dev/zero';
  const TOO_LONG = `${ENDLESS} is longer than 16 MiB`;

  it('is refused by a command if it has no end', () => {
    expect(() => readCredentialFile(ENDLESS)).to.throw(TOO_LONG);
  });

  it('is refused by the client if it has no end', async () => {
    const source = new TokenSource(undefined, ENDLESS);
    expect(() => source.check()).to.throw(TOO_LONG);
    expect(await source.reload().catch(messageOf)).to.include(TOO_LONG);
  });

  it('is refused if it has too many lines', () => {
    const bytes = Buffer.from('x\n'.repeat(500_001));
    expect(() => decodeConfigFile('tokens', bytes)).to.throw('tokens has more than 500000 lines');
  });

  it('is refused as options if its JSON is too deep or too wide', () => {
    for (const value of ['['.repeat(100) + ']'.repeat(100), `[${'0,'.repeat(100_000)}0]`]) {
      expect(parseOptions('node.json', `{"port":${value}}`).problems).to.deep.equal([
        'node.json has far more entries or nesting than a JSON object of options',
      ]);
    }
  });
});
