import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type Client, connect } from '../../lib/client/index.ts';
import { success } from './fake-fetch.ts';

describe('reconfigure', () => {
  let db: Client;
  let sent: readonly (string | null)[];

  beforeEach(async () => {
    db = connect('http://old', {
      token: 'first',
      fetch: async (url, init) => {
        const headers = new Headers(init.headers);
        sent = [url, headers.get('authorization'), headers.get('shiplog-min-position')];
        return success();
      },
    });
    await db.get('k');
  });

  it('uses the new nodes, rereads the token, and keeps the position', async () => {
    await using directory = await mkdtempDisposable(join(tmpdir(), 'shiplog-'));
    const tokenFile = join(directory.path, 'token');
    for (const token of ['second', 'third']) {
      await writeFile(tokenFile, `client-write ${token}\n`);
      db.reconfigure(['http://new'], { tokenFile });
      await db.get('k');
      expect(sent).to.deep.equal(['http://new/get/k', `Bearer ${token}`, '1.aaaa-1']);
    }
  });

  it('changes nothing on bad input', async () => {
    const inputs: Parameters<Client['reconfigure']>[] = [
      [[], {}],
      [['new'], {}],
      [['http://new'], { token: 'two\nlines' }],
      [['http://new'], { tokenFile: '/no/such/file' }],
      [['http://new'], { tokenFile: '/dev/null' }],
    ];
    for (const input of inputs) {
      expect(() => db.reconfigure(...input))
        .to.throw()
        .with.property('code', 'bad-config');
    }
    await db.get('k');
    expect(sent).to.deep.equal(['http://old/get/k', 'Bearer first', '1.aaaa-1']);
  });
});
