/** Tests history, undo, sizes and traffic in Chromium. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Browser, Locator, Page } from 'playwright-core';
import { type Client, connect } from '../../lib/client/index.ts';
import { pageKeyOf } from '../../lib/protocol/pages.ts';
import type { TrafficDocument } from '../../lib/protocol/traffic-document.ts';
import { launchChromium } from '../support/chromium.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { openConsole, stepsOn } from './page-steps.ts';

const HOSTILE = '<img src=x onerror="throw 1">\u202E';
const HOSTILE_AS_TEXT = '<img src=x onerror="throw 1">\\u202e';
const TOKENS = { admin: 'a'.repeat(32), reader: 'r'.repeat(32), shop: 's'.repeat(32) };

describe("the console's dialogs", () => {
  let browser: Browser | undefined;
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  /** This node has tokens, and no archive. */
  let guarded: NodeProcess;
  let db: Client;
  let page: Page;
  const complaints: string[] = [];
  const pages = new Map<NodeProcess, Page>();
  const { button, field, sees, enterToken, expectAccessible } = stepsOn(() => page);

  before(async function () {
    requires(this, 'chromium-headless-shell');
    browser = await launchChromium();
    cluster = await TestCluster.create();
    [primary, replica] = await cluster.startPair({ archive: `file://${cluster.directory}/archive` });
    db = connect(primary.url);
    const tokenFile = join(cluster.directory, 'tokens');
    const lines = [
      `admin ${TOKENS.admin}`,
      `client-read name=reader ${TOKENS.reader}`,
      `client-write prefix=shop/ prefix=shared: ${TOKENS.shop}`,
      `replication ${'n'.repeat(32)}`,
    ];
    await writeFile(tokenFile, lines.join('\n'), { mode: 0o600 });
    guarded = await cluster.start('guarded', { 'token-file': tokenFile });
    const all = connect(guarded.url, { token: TOKENS.admin });
    for (const value of ['old', 'newer']) {
      await all.batch(['shop/a', 'shared:b', 'bank/c'].map((set) => ({ set, value })));
    }
  });
  afterEach(async () => {
    const markupCount = await page.locator('body img').count();
    await page.unrouteAll();
    await page.keyboard.press('Escape');
    expect([markupCount, ...complaints.splice(0)]).to.deep.equal([0]);
  });
  after(async () => {
    if (browser === undefined) return;
    await browser.close();
    await cluster.dispose();
  });

  /** The tests share one page for each node, because loading a page costs more than most of them. */
  async function visit(node: NodeProcess, fragment: string, token?: string): Promise<void> {
    await replica.caughtUpWith(primary);
    const known = pages.get(node);
    page = known ?? (await openConsole(browser!, node.url, { timezoneId: 'Asia/Kolkata' }, complaints));
    pages.set(node, page);
    if (token !== undefined) {
      if (known !== undefined) await button('Change token').click();
      await enterToken(token);
      await sees(token === TOKENS.shop ? 'keys for this token' : 'on disk');
    }
    await page.goto(`${node.url}/#`);
    await sees('Choose a key');
    await page.goto(`${node.url}/${fragment}`);
  }

  const writes = (): Locator => page.getByRole('list', { name: 'Writes' }).getByRole('button');
  const changedLines = (): Promise<string[]> => page.locator('del, ins').allTextContents();
  const rowsOf = async (id: string): Promise<readonly string[]> =>
    (await page.locator(`#${id} tbody tr`).allInnerTexts()).map((row) => row.replaceAll(/\s+/g, ' ').trim());

  async function click(...names: readonly string[]): Promise<void> {
    for (const name of names) await button(name).last().click();
  }

  async function putBack(index: number): Promise<void> {
    await writes().nth(index).click();
    await click('Put this back', 'Put back');
  }

  async function deleteOpenKey(): Promise<void> {
    await click('Delete');
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
    await sees('Deleted.');
  }

  async function expectAccessibleInBothLooks(): Promise<void> {
    for (const [width, colorScheme] of [
      [360, 'dark'],
      [1_366, 'light'],
    ] as const) {
      await page.setViewportSize({ width, height: 768 });
      await page.emulateMedia({ colorScheme });
      await expectAccessible();
    }
  }

  it('compare any two values of a key, and put one back unless the key has changed', async () => {
    const key = `past/${HOSTILE}`;
    for (const value of [HOSTILE, 'second', 'third']) await db.set(key, value);
    await visit(replica, `#key=${encodeURIComponent(key)}`);
    await click('History');
    await sees(`History of past/${HOSTILE_AS_TEXT}`);
    await sees('No older write is known');
    expect(await changedLines()).to.deep.equal(['second', 'third']);
    await field('Compare with').selectOption({ index: 3 });
    expect(await changedLines()).to.deep.equal([HOSTILE_AS_TEXT, 'third']);
    await expectAccessibleInBothLooks();
    await db.set(key, 'theirs', { ttl: '1h' });
    const theirs = (await db.entry(key))!;
    await putBack(2);
    await sees('Nothing was written: the key has changed');
    expect(await db.entry(key)).to.deep.equal(theirs);
    await putBack(3);
    await sees('The old value is back.');
    expect(await db.entry(key)).to.include({ value: HOSTILE, expires: theirs.expires });
    expect(await field('Text').inputValue()).to.equal(HOSTILE);
  });

  it('put back a deleted binary value that is larger than a batch, with its deadline', async () => {
    const bytes = Buffer.alloc(4_200_000, 0xfe);
    await db.set('large', bytes, { ttl: '1h' });
    const { expires } = (await db.entryBytes('large'))!;
    await db.del('large');
    await visit(replica, '#key=large');
    await click('History');
    await sees('0000 fe fe');
    const [download] = await Promise.all([page.waitForEvent('download'), click('Download this')]);
    expect(bytes.equals(await readFile(await download.path()))).to.equal(true);
    await putBack(1);
    await sees('The old value is back.');
    const back = (await db.entryBytes('large'))!;
    expect([bytes.equals(back.value), back.expires]).to.deep.equal([true, expires]);
  });

  it('list older writes on demand, and put an expired value back without its deadline', async () => {
    await db.set('many', 'expired', { ttl: '1ms' });
    await db.batch(Array.from({ length: 55 }, (_, index) => ({ set: 'many', value: String(index) })));
    await db.del('many');
    await visit(primary, '#key=many');
    await click('History', 'Older writes');
    await sees('No older write is known');
    await putBack(-1);
    await sees('The old value is back.');
    expect(await db.entry('many'))
      .to.include({ value: 'expired' })
      .and.not.have.property('expires');
  });

  it('show a gap and a failure in a history, and go on without repeating a write', async () => {
    await db.set('broken', 'first');
    const { position } = await db.set('broken', 'second');
    const body = [
      { type: 'gap', after: position, through: position },
      { type: 'set', position, time: null, value: 'second' },
      { type: 'failed', code: 'archive-failed', message: 'the bucket is away' },
    ]
      .map((line) => `${JSON.stringify(line)}\n`)
      .join('');
    await visit(primary, '#key=broken');
    await page.route('**/history/*', (route) => route.fulfill({ body }), { times: 1 });
    await click('History');
    await sees('The log has a gap here.');
    await sees('The bucket is away.');
    await click('Older writes');
    await sees('No older write is known');
    expect([await writes().count(), ...(await changedLines())]).to.deep.equal([2, 'first', 'second']);
  });

  it("undo a delete on a replica's page, unless the key has a new value", async () => {
    await db.set('oops', Uint8Array.of(0xff, 0), { ttl: '1h' });
    const { value, expires } = (await db.entryBytes('oops'))!;
    await visit(replica, '#key=oops');
    await deleteOpenKey();
    await click('Undo');
    await sees('The key is back.');
    expect(await db.entryBytes('oops')).to.deep.include({ value, expires });
    await deleteOpenKey();
    await db.set('oops', 'theirs');
    await click('Undo');
    await sees('the key has a new value');
    expect(await db.get('oops')).to.equal('theirs');
  });

  it('undo a folder after a preview, keep later writes, and take the undo back', async () => {
    const keys = [`bill/${HOSTILE}`, 'bill/2', 'bill/3', 'billing'];
    const values = (): Promise<unknown> => Promise.all(keys.map((key) => db.get(key)));
    await db.batch(keys.map((set) => ({ set, value: HOSTILE })));
    await db.batch(keys.map((del) => ({ del })));
    await visit(primary, '#prefix=bill/');
    await click('Undo…');
    await page
      .getByRole('row', { name: `deleted bill/${HOSTILE_AS_TEXT} and 2 more` })
      .getByRole('button')
      .click();
    await sees('3 to bring back');
    expect(await rowsOf('undo-samples')).to.include(
      `bill/${HOSTILE_AS_TEXT} to bring back now no key then ${HOSTILE_AS_TEXT}`,
    );
    await expectAccessibleInBothLooks();
    await field('Undo writes until').clear();
    expect(await button('Change 3 keys').isVisible()).to.equal(false);
    await click('Preview');
    await sees('3 to bring back');
    expect(await db.count({ prefix: 'bill' })).to.equal(0);
    await db.set('bill/3', 'later');
    await click('Change 3 keys');
    await sees('Changed 2 keys.');
    expect(await values()).to.deep.equal([HOSTILE, HOSTILE, 'later', undefined]);
    await click('Take this undo back', 'Change 2 keys');
    await sees('2 deleted');
    expect(await values()).to.deep.equal([undefined, undefined, 'later', undefined]);
  });

  it('save, put back and delete a key whose TTL is renewed meanwhile', async () => {
    const renew = async (ttl: string): Promise<string | undefined> => {
      await db.touch('renewed', ttl);
      return (await db.entry('renewed'))!.expires;
    };
    await db.set('renewed', 'first');
    await visit(replica, '#key=renewed');
    await field('Text').fill('second');
    await db.set('renewed', 'first');
    await click('Save');
    await sees(/^Saved\.$/);
    await click('History');
    await sees('No older write is known');
    const expires = await renew('1h');
    await putBack(1);
    await sees('The old value is back.');
    expect(await db.entry('renewed')).to.include({ value: 'first', expires });
    const lastExpires = await renew('2h');
    await deleteOpenKey();
    await click('Undo');
    await sees('The key is back.');
    expect(await db.entry('renewed')).to.include({ value: 'first', expires: lastExpires });
  });

  it('list a large delete beside a writer as one change, and earlier changes on demand', async () => {
    await db.batch([{ set: 'mass/first', value: '' }]);
    for (let count = 0; count < 5; count += 1) {
      await db.set(`mass/${count}`, '');
      await primary.request('DELETE', `/keys?prefix=mass/${count}`);
    }
    for (let part = 0; part < 6; part += 1) {
      await db.batch(
        Array.from({ length: 2_501 }, (_, index) => ({ set: `mass/old/${part}-${index}`, value: '' })),
      );
    }
    let isDeleted = false;
    const writing = (async (): Promise<void> => {
      do await db.set('mass/live', '');
      while (!isDeleted);
    })();
    await primary.request('DELETE', '/keys?prefix=mass/old/');
    isDeleted = true;
    await writing;
    await visit(primary, '#prefix=mass/');
    await click('Undo…');
    await sees(/Not listed: at least \d+ earlier change/);
    // On a slow machine, the writer's pauses make further rows.
    await eventually(async () => {
      if (await button('Show earlier changes').isVisible()) await click('Show earlier changes');
      await page.getByText('Reading the log').waitFor({ state: 'hidden' });
      return (await rowsOf('undo-changes')).some((row) => row.startsWith('set mass/first'));
    });
    const deletes = (await rowsOf('undo-changes')).filter((row) => row.startsWith('deleted'));
    expect(deletes.map((row) => row.replace(/ \d{4}-.*/, ''))).to.deep.equal([
      'deleted mass/old/0-0 and 15,005 more',
      ...[4, 3, 2, 1, 0].map((count) => `deleted mass/${count}`),
    ]);
    await page.getByRole('row', { name: 'deleted mass/old/' }).getByRole('button').click();
    await sees('15,006 to bring back');
  });

  it('undo what a search means, although its keys and their Redis databases are gone', async () => {
    const undoDelete = async (search: string, place: string): Promise<void> => {
      await field('Keys that begin with').fill(search);
      await click('Undo…');
      if (place.startsWith('redis/')) await field('Where').selectOption(`${place}*`);
      await sees(new RegExp(`under ${place}$`));
      await page.getByRole('row', { name: 'deleted' }).getByRole('button').click();
      await expectAccessibleInBothLooks();
      await click('Change 1 key');
      await sees('Changed 1 key.');
      await click('Close');
    };
    const keys = ['session:1', 'redis/0/other', 'redis/3/cart:1', 'redis/12/cart:1'];
    await db.batch(keys.map((set) => ({ set, value: 'v' })));
    await db.batch(keys.map((del) => ({ del })));
    await visit(primary, '#');
    await field('Keys that begin with').fill('session:*');
    await sees('No keys here');
    await click('Watch');
    await sees(/^Watching session:$/);
    await click('Stop');
    await undoDelete('session:*', 'session:');
    await undoDelete('cart:*', 'redis/3/cart:');
    await undoDelete('cart:', 'redis/12/cart:');
    expect(await Promise.all(keys.map((key) => db.get(key)))).to.deep.equal(['v', undefined, 'v', 'v']);
    await field('Keys that begin with').fill('session:*:x');
    await click('Undo…');
    await sees('also covers keys that do not match your pattern');
  });

  it("read a moment, and explain its refusal, in the browser's time zone", async () => {
    await visit(primary, '#prefix=zone/');
    await click('Undo…');
    await field('Back to').fill('2999-01-05 9:30');
    await click('Preview');
    await sees(/is 2999-01-05 09:30:00, expected a time in the past: it is now [\d-]+ [\d:.]+$/);
    await field('Back to').fill('2001-01-05 9:30');
    await click('Preview');
    await sees(/go back to 2001-01-05 09:30:00: .* choose [\d-]+ [\d:.]+ \(position/);
  });

  it('explain a wrong moment, and finish an undo that broke off', async () => {
    const { position } = await db.set('half/1', 'good');
    await db.set('half/1', 'bad');
    await visit(primary, '#prefix=half/');
    await click('Undo…');
    await field('Back to').fill('lately');
    await click('Preview');
    await sees('expected a time like 9:30');
    await field('Back to').fill(position!);
    await page.route(/dry-run=false/, (route) => route.fulfill({ body: '' }), { times: 1 });
    await click('Preview', 'Change 1 key');
    await sees('It may have changed some keys.');
    await click('Finish the undo');
    await sees('Changed 1 key.');
    expect(await db.get('half/1')).to.equal('good');
  });

  it("refer to the primary's page for what a replica redirects", async () => {
    await visit(replica, '#key=away/1');
    await page.route('**/set/*', (route) =>
      route.fulfill({ status: 307, headers: { location: primary.url } }),
    );
    await click('Save');
    await sees("do this on the primary's page");
    await click('Undo…');
    const href = await page.getByRole('link', { name: 'Open these keys' }).getAttribute('href');
    expect(href).to.equal(`${primary.url}/#prefix=away/`);
  });

  it('say that there is no archive, and offer no change to a token that may only read', async () => {
    await visit(guarded, '#key=bank/c', TOKENS.reader);
    await sees('5 bytes');
    await sees('This token only reads');
    for (const label of ['Text', 'Expires in']) expect(await field(label).isEditable()).to.equal(false);
    expect(await button(/^(New key|Undo…|Save|Delete)$/).count()).to.equal(0);
    await expectAccessibleInBothLooks();
    await click('History');
    await sees('This node has no archive');
    await writes().nth(1).click();
    expect(await button(/^(Put this back|Download this)$/).allTextContents()).to.deep.equal([
      'Download this',
    ]);
  });

  it('keep nothing that the previous token has read, and end its watch', async () => {
    await visit(guarded, '#key=bank/c', TOKENS.admin);
    await sees('5 bytes');
    await click('History');
    await sees('No older write is known');
    await click('Close', 'Watch');
    await sees('Watching bank/');
    await click('Change token');
    await enterToken(TOKENS.shop);
    await sees('limited to these prefixes');
    expect([await field('Text').inputValue(), await button('Watch').count()]).to.deep.equal(['', 1]);
    expect(await page.content()).not.to.match(/bank|newer|Watching/);
  });

  it('follow a new address at once, before a key that is loading can overwrite it', async () => {
    await visit(primary, '#');
    const script = `location.hash = '#prefix=next/'; document.querySelector('#prefix').value`;
    expect(await page.evaluate(script)).to.equal('next/');
  });

  it('keep a limited token to its prefixes', async () => {
    await visit(guarded, '#', TOKENS.shop);
    expect(await button('Traffic').isVisible()).to.equal(false);
    await click('Undo…');
    await sees('Open one of its folders');
    await click('Close', 'Sizes');
    await sees('24 B in 2 keys');
    expect(await rowsOf('folder-sizes')).to.deep.equal(['shared: 13 B 1 13 B', 'shop/ 11 B 1 11 B']);
    await page.getByRole('link', { name: 'shop/a' }).click();
    await sees('5 bytes');
    await click('Undo…');
    await sees('set shop/a');
  });

  it('measure folders with both delimiters, and only on demand', async () => {
    const keys = ['du/a/1', 'du/a/x:2', 'du/b:1', 'du/b:2', 'du/b:x/3', `du/${HOSTILE}/1`, 'du/plain'];
    await db.batch(keys.map((set) => ({ set, value: 'v'.repeat(100 - Buffer.byteLength(set)) })));
    await db.touch('du/b:1', '1h');
    await visit(replica, '#prefix=du/');
    const scans: string[] = [];
    page.on('request', (request) => request.url().includes('/usage?') && scans.push(request.url()));
    await click('Sizes');
    await sees('700 B in 7 keys');
    expect(await rowsOf('folder-sizes')).to.deep.equal([
      'du/b: 300 B 3 200 B',
      'du/a/ 200 B 2 200 B',
      `du/${HOSTILE_AS_TEXT}/ 100 B 1 100 B`,
      'other keys 100 B 1 100 B',
    ]);
    await Promise.all([page.waitForResponse('**/status*'), expectAccessibleInBothLooks()]);
    expect(scans).to.have.length(2);
    await page.getByRole('dialog').getByRole('link', { name: 'du/a/', exact: true }).click();
    await sees('200 B in 2 keys');
    await click('Parent folder');
    await sees('700 B in 7 keys');
  });

  it('follow the busiest clients and keys, and show where slow calls spent their time', async () => {
    const reader = connect(guarded.url, { token: TOKENS.reader });
    await visit(guarded, '#', TOKENS.admin);
    for (let count = 0; count < 20; count += 1) await reader.get(HOSTILE);
    await click('Traffic');
    await sees('reader 127.0.0.1');
    expect((await rowsOf('busy-keys'))[0]).to.contain(HOSTILE_AS_TEXT);
    // A token file allows no such name, but the page must not rely on that.
    const caller = { token: HOSTILE, address: '2001:db8::1' };
    const phases = { queueMs: 0, diskMs: 4, replicaMs: 2_996 };
    const json: TrafficDocument = {
      windowMs: 60_000,
      clients: [{ ...caller, calls: 1_234_567, refusals: 8, receivedBytes: 1_024, sentBytes: 9 }],
      keys: [
        { key: 'k'.repeat(1_024), reads: 1, writes: 2 },
        { key: 'set', reads: 2, writes: 0 },
        { key: pageKeyOf('set', '1'.repeat(32)), reads: 5, writes: 0 },
      ],
      slowCallMs: 250,
      slowCalls: [
        {
          ...caller,
          time: '2027-01-05T09:30:00Z',
          call: 'set',
          key: HOSTILE,
          status: 504,
          durationMs: 3_000,
          phases,
        },
      ],
    };
    await page.route('**/traffic', (route) => route.fulfill({ json }));
    await sees('3,000 ms replica 2,996 ms, disk 4 ms');
    await sees(`set ${HOSTILE_AS_TEXT} status 504`);
    expect((await rowsOf('busy-keys'))[0]).to.equal('set 7 0');
    expect(await rowsOf('busy-clients')).to.deep.equal([
      `${HOSTILE_AS_TEXT} 2001:db8::1 1,234,567 8 1.0 KiB 9 B`,
    ]);
    await expectAccessibleInBothLooks();
  });
});
