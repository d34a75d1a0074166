import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { parseUrlList } from '../../../lib/cli/arguments/common-options.ts';
import { type GatewayFileNames, GatewayFiles } from '../../../lib/cli/redis/gateway-files.ts';
import { createRealEnvironment } from '../../../lib/env/real-environment.ts';

describe("a gateway's file of URLs", () => {
  const COMMENTED = '\uFEFF# shop\r\nhttps://a:1 # first\r\n\r\n  #https://b:2\r\n"https://c:3"\r\n';
  let directory: string;
  before(() => void (directory = mkdtempSync(join(tmpdir(), 'shiplog-urls-'))));
  after(() => rmSync(directory, { recursive: true }));

  function read(text: string): readonly string[] {
    const urlFile = join(directory, 'urls');
    writeFileSync(urlFile, text);
    return new GatewayFiles({ urlFile, tls: {} } as GatewayFileNames, []).settings.urls;
  }

  it('may have comments, also where it is passed as --url', () => {
    expect(read(COMMENTED)).to.deep.equal(['https://a:1', 'https://c:3']);
    expect(parseUrlList(COMMENTED)).to.equal('https://a:1,https://c:3');
  });

  it('may have commas, and hosts without a scheme after an HTTPS URL', () => {
    expect(read('https://a:1,\nb:2')).to.deep.equal(['https://a:1', 'https://b:2']);
  });

  it('is refused if it has only comments, or a word that is no URL', () => {
    for (const text of ['# http://a:1', 'shop\nhttp://a:1']) {
      expect(() => read(text), text).to.throw('is no list of nodes');
    }
  });
});

describe("a gateway's password file", () => {
  let directory: string;
  before(() => void (directory = mkdtempSync(join(tmpdir(), 'shiplog-password-'))));
  after(() => rmSync(directory, { recursive: true }));

  it('causes a warning for what redis.conf has around a password, at the start and at a reload', async () => {
    const passwordFile = join(directory, 'password');
    writeFileSync(passwordFile, '"secret"\n');
    const files = new GatewayFiles({ passwordFile, tls: {} } as GatewayFileNames, []);
    const warnings: string[] = [];
    files.watch(createRealEnvironment(), { onChange() {}, warn: (message) => warnings.push(message) });
    expect(files.settings.password).to.equal('"secret"');
    for (const text of ['requirepass secret', 'sec"ret', 'sec#ret', 'secret # shop']) {
      writeFileSync(passwordFile, text);
      await files.reload();
    }
    await files.close();
    expect(files.settings.password).to.equal('secret # shop');
    expect(warnings).to.deep.equal([
      `the whole line in ${passwordFile} is the password, including its quotation marks`,
      `the whole line in ${passwordFile} is the password, including the word requirepass`,
      `the whole line in ${passwordFile} is the password, including what looks like a comment`,
    ]);
  });
});
