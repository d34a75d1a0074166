import { expect } from 'chai';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClientToken } from '../../../lib/cli/connection/client-token.ts';

describe('the access token of a command', () => {
  let directory: string;
  let file: string;
  const [one, other] = ['1'.repeat(32), '2'.repeat(32)];

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-client-token-'));
    file = join(directory, 'token');
  });
  afterEach(() => rm(directory, { recursive: true }));

  it('is the current content of its file', async () => {
    const token = new ClientToken({ SHIPLOG_TOKEN_FILE: file });
    for (const secret of [one, other]) {
      await writeFile(file, secret);
      expect(token.read()).to.equal(secret);
    }
  });

  it('serves all requests of a command when it came from a pipe', async () => {
    execFileSync('mkfifo', [file]);
    const writer = spawn('sh', ['-c', 'printf %s "$1" > "$2"', 'sh', one, file]);
    const token = new ClientToken({ SHIPLOG_TOKEN_FILE: file });
    expect(token.read()).to.equal(one);
    await once(writer, 'exit');
    expect(token.read()).to.equal(one);
  });
});
