import { inspect } from 'node:util';
import { expect } from 'chai';
import { readKeyFile } from '../../lib/archive/encryption/key-file.ts';
import { ClientToken } from '../../lib/cli/connection/client-token.ts';
import { readCredentialFile } from '../../lib/cli/connection/credential-file.ts';
import { TokenSource } from '../../lib/client/routing/token-source.ts';
import { readConfigFile } from '../../lib/config/config-file.ts';
import { composeConfig } from '../../lib/config/load.ts';
import { OPTION_NAMES } from '../../lib/config/schema.ts';
import { CredentialFile } from '../../lib/env/disk/credential-file.ts';
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import { rejectionOf } from '../env/rejection.ts';
import { shiplog } from './shiplog-process.ts';

const MARK = 'c0ffee';
const CONTENTS = [
  `# created in January\n${MARK}${'0'.repeat(58)}\n`,
  `plain\n${MARK}${'0'.repeat(58)}`,
  `client-write prefix=app/ ${MARK}`,
  `-----BEGIN PRIVATE KEY-----\n${MARK}/${'A'.repeat(1_600)}\n-----END PRIVATE KEY-----\n`,
  `[default]\r\naws_secret_access_key = ${MARK}`,
  `eyJhbGciOiJSUzI1NiJ9.${MARK}${'A'.repeat(900)}.c2ln`,
  `/Xy${MARK}/9Qk+Zw==`,
  `root:${MARK}`,
  `"${MARK}"`,
  MARK,
];

describe("a file's content in place of its path", () => {
  const { disk } = createRealEnvironment();
  const READERS: Record<string, (path: string) => unknown> = {
    "a node's tokens and keys": (path) => readConfigFile(disk, path),
    "a store's credentials": (path) => new CredentialFile(disk, path).read(),
    "the archive's keys": (path) => readKeyFile(disk, path),
    "a command's passwords and keys": readCredentialFile,
    "a command's token": (path) => new ClientToken({ SHIPLOG_TOKEN_FILE: path }).read(),
  };

  it("is in no error of the client's tokenFile", async () => {
    for (const content of CONTENTS) {
      const source = new TokenSource(undefined, content);
      for (const read of [() => source.reload(), async () => source.check()]) {
        const shown = inspect(await rejectionOf(read()), { depth: 9 });
        expect(shown).to.include('the path of').and.not.include(MARK);
      }
    }
  });

  for (const [secrets, read] of Object.entries(READERS)) {
    const errorOf = (path: string) => rejectionOf((async () => read(path))());

    it(`is in no error about ${secrets}, although a missing path is`, async () => {
      for (const content of CONTENTS) {
        expect(inspect(await errorOf(content), { depth: 9 }))
          .to.include('the path of')
          .and.not.include(MARK);
      }
      for (const path of ['/no/such/tokens', './none', 'no-folder/archive-keys', 'none.pem', '~/none']) {
        expect((await errorOf(path)).message).to.include(`${path} can't be read`);
      }
    });
  }

  it("is in no refusal of a node's option", () => {
    for (const name of OPTION_NAMES.filter((each) => each.endsWith('File'))) {
      for (const content of [...CONTENTS.map((each) => `${each}\n`), [MARK]]) {
        expect(() => composeConfig({ flags: { [name]: content }, environment: {} }, undefined))
          .to.throw('expected the path of a file')
          .with.property('message')
          .that.does.not.include(MARK);
      }
    }
  });

  it('is not printed by `config check`, even if no arbiter reads the file (slow)', async () => {
    const { stdout, stderr } = await shiplog(['config', 'check', '--arbiter-credentials-file', MARK]);
    expect(stdout + stderr)
      .to.include('may be a secret')
      .and.not.include(MARK);
  });
});
