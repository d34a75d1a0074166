/** Tests the web console in Chromium. take-pictures.ts renews the manual's pictures. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { LIMITS } from '../../lib/base/limits.ts';
import { type Client, connect } from '../../lib/client/index.ts';
import { launchChromium } from '../support/chromium.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { failoverStatus } from '../support/failover-status.ts';
import { effort } from '../support/effort.ts';
import { requires } from '../support/requires.ts';
import { openConsole, stepsOn } from './page-steps.ts';

/** A quick run takes the first two, which together cover both widths and both color schemes. */
const LOOKS: readonly (readonly [width: number, colorScheme: 'light' | 'dark'])[] = [
  [1_440, 'light'],
  [360, 'dark'],
  [1_440, 'dark'],
  [360, 'light'],
];

describe('the console', () => {
  let browser: Browser | undefined;
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let db: Client;
  let page: Page;
  const complaints: string[] = [];

  before(async function () {
    requires(this, 'chromium-headless-shell');
    browser = await launchChromium();
    cluster = await TestCluster.create();
    [primary, replica] = await cluster.startPair({ archive: `file://${cluster.directory}/archive` });
    db = connect(primary.url);
  });
  afterEach(async () => {
    for (const context of browser?.contexts() ?? []) await context.close();
    expect(complaints.splice(0)).to.deep.equal([]);
  });
  after(async () => {
    if (browser === undefined) return;
    await browser.close();
    await cluster.dispose();
  });

  async function visit(
    { url }: NodeProcess,
    options: BrowserContextOptions = {},
    fragment = '',
  ): Promise<void> {
    await replica.caughtUpWith(primary);
    page = await openConsole(browser!, `${url}/${fragment}`, options, complaints);
  }

  const { button, entries, entry, field, sees, enterToken, expectAccessible } = stepsOn(() => page);
  const seesMember = (name: RegExp): Promise<void> => page.getByRole('row', { name }).waitFor();

  async function open(key: string, shownAs = key): Promise<void> {
    await field('Keys that begin with').fill(key.slice(0, key.lastIndexOf('/') + 1));
    await entry(shownAs).click();
    await eventually(async () => (await field('Key').inputValue()) === shownAs);
  }

  async function save(): Promise<void> {
    await button('Save').click();
    await sees(/^Saved\.$/);
  }

  /** Tells the page that its tab is hidden or shown. Without a screen, the browser shows all tabs. */
  const setHidden = (tab: Page, isHidden: boolean): Promise<void> =>
    tab.evaluate(`
      Object.defineProperty(document, 'hidden', { value: ${isHidden}, configurable: true });
      void document.dispatchEvent(new Event('visibilitychange', { bubbles: true }));
    `);

  async function watchAll(): Promise<void> {
    await button('Watch').click();
    await sees('Watching all keys');
  }

  for (const [width, colorScheme] of effort({ quick: LOOKS.slice(0, 2), full: LOOKS })) {
    it(`shows changes as they happen, and axe finds nothing: ${width} px, ${colorScheme}`, async () => {
      await Promise.all(
        ['1041', '1042', '1043', 'archive/1'].map((id) =>
          db.set(`order/${id}`, JSON.stringify({ items: 2, total: '48.90', state: 'paid' }, null, 2), {
            ttl: '7d',
          }),
        ),
      );
      await visit(primary, { viewport: { width, height: 900 }, colorScheme });
      await open('order/1042');
      await button('Watch').click();
      await sees('Watching order/');
      await db.batch([{ set: 'order/1044', value: 'new', ttl: '1ms' }, { del: 'order/1041' }]);
      for (const change of [/setorder\/1044/, /deletedorder\/1041/, /expiredorder\/1044/]) await sees(change);
      await sees('Entries 1 to 3');
      await eventually(() =>
        db.get('order/1042').then(() => page.getByText(/[1-9][\d.K]* reads\/s/).isVisible()),
      );
      await expectAccessible();
    });
  }

  it('overwrites nothing that has changed meanwhile, and keeps the deadline', async () => {
    await db.set('edit/me', 'first');
    await visit(replica);
    await open('edit/me');
    await db.set('edit/me', 'theirs', { ttl: '1h' });
    await replica.caughtUpWith(primary);
    const { expires } = (await db.entry('edit/me'))!;
    await field('Text').fill('mine');
    await button('Save').click();
    await sees('the key has changed since you opened it');
    expect([await db.get('edit/me'), await field('Text').inputValue()]).to.deep.equal(['theirs', 'mine']);
    await button('Reload').click();
    await expectAccessible();
    const loading = Promise.withResolvers<void>();
    await page.route('**/get/*', (route) => loading.promise.then(() => route.continue()));
    await button('Discard').click();
    await field('Text').waitFor({ state: 'hidden' });
    loading.resolve();
    await sees('6 bytes');
    await field('Text').fill('ours');
    await save();
    expect(await db.entry('edit/me')).to.include({ value: 'ours', expires });
    await field('Text').fill('more');
    await sees('Not saved yet.');
  });

  it('makes, finds and deletes a key by the keyboard alone', async () => {
    const press = async (...keys: readonly string[]): Promise<void> => {
      for (const key of keys) await page.keyboard.press(key);
    };
    const focused = (id: string): Promise<void> => page.locator(`#${id}:focus`).waitFor();
    await db.set('k/a', '');
    await visit(primary);
    await seesMember(/replica in step/);
    await press('Tab', 'Tab', 'Tab', 'Tab', 'k', '/', 'Shift+Tab', 'Enter');
    await focused('key');
    await press('End', 'b', 'Tab', 'Tab', 'v', 'Tab', 'Enter');
    await entry('k/b').waitFor();
    await sees(/^Saved\.$/);
    await press('Shift+Tab', 'Shift+Tab', 'Shift+Tab', 'Shift+Tab', 'ArrowDown', 'Enter');
    await focused('text');
    await press('Tab', 'Tab', 'Tab', 'Tab', 'Tab', 'Enter');
    await sees('Delete k/b?');
    await press('Escape');
    expect(await db.get('k/b')).to.equal('v');
    await press('Enter');
    await sees('Delete k/b?');
    await press('Tab', 'Enter');
    await sees('Deleted.');
    expect(await db.get('k/b')).to.equal(undefined);
    await press('Enter');
    await sees('The key is back.');
    expect(await db.get('k/b')).to.equal('v');
  });

  it('keeps markup, marks, carriage returns and 16 MiB as text', async () => {
    const markup = '<img src=x onerror="throw 1">';
    const script = '</textarea><script>throw 2</script>';
    const large = 'x'.repeat(LIMITS.valueBytesMax);
    for (const [key, value] of Object.entries({ [markup]: script, 'a\u202Etxt\n': 'one\r\ntwo', large })) {
      await db.set(`odd/${key}`, value);
    }
    await visit(replica, { viewport: { width: 360, height: 900 } });
    await open(`odd/${markup}`);
    expect([
      await field('Text').inputValue(),
      await page.locator('body img, body script').count(),
    ]).to.deep.equal([script, 0]);
    await open('odd/a\u202Etxt\n', 'odd/a\\u202etxt\\u000a');
    expect(await field('Text').isEditable()).to.equal(false);
    await open('odd/large');
    await sees('16,777,216 bytes');
    expect(await field('Text').isEditable()).to.equal(false);
    const [download] = await Promise.all([page.waitForEvent('download'), button('Download').click()]);
    expect((await readFile(await download.path(), 'utf8')) === large).to.equal(true);
    await expectAccessible();
  });

  it('asks for a token, says when it is refused, and keeps it in this tab', async () => {
    const [tokenFile, secret] = [join(cluster.directory, 'tokens'), 'r'.repeat(32)];
    await writeFile(tokenFile, `client-read ${secret}\nreplication ${'n'.repeat(32)}\n`, { mode: 0o600 });
    const guarded = await cluster.start('guarded', { 'token-file': tokenFile });
    await visit(guarded);
    await enterToken('wrong');
    await sees('does not know this token');
    await expectAccessible();
    await enterToken(`client-read ${secret}`);
    await sees('No keys here.');
    await page.reload();
    await sees('This token only reads');
    page = await page.context().newPage();
    await page.goto(guarded.url);
    await sees('This node needs a token');
    await guarded.kill();
  });

  it("shows a limited token its own prefixes, and nothing of another team's keys", async () => {
    const [tokenFile, admin, shop] = [join(cluster.directory, 'team-tokens'), 'a'.repeat(32), 's'.repeat(32)];
    const line = `client-write name=shop prefix=shop/ prefix=shop/cart/ prefix=shared: ${shop}`;
    await writeFile(tokenFile, `admin ${admin}\nreplication ${'n'.repeat(32)}\n${line}\n`, { mode: 0o600 });
    const teams = await cluster.start('teams', { 'token-file': tokenFile });
    const all = connect(teams.url, { token: admin });
    await all.batch(['shop/a', 'shop/cart/1', 'shared:b', 'bank/c'].map((set) => ({ set, value: 'v' })));
    await visit(teams, {}, '#key=shop/a');
    await enterToken(line);
    await sees('3 keys for this token');
    await field('Text').fill('ours');
    await field('Expires in').fill('1h');
    await save();
    expect(await all.get('shop/a')).to.equal('ours');
    await button('Up').click();
    await sees('limited to these prefixes');
    expect(await entries().getByRole('link').allTextContents()).to.deep.equal(['shared:', 'shop/']);
    await button('Watch').click();
    await sees('Watching shared:, shop/');
    await all.batch(['bank/d', 'shared:e'].map((set) => ({ set, value: 'v' })));
    await sees(/setshared:e/);
    expect(await page.locator('body').innerText()).not.to.match(/bank|on disk|reads\/s/);
    await expectAccessible();
    await page.goto(`${teams.url}/#key=bank/c`);
    await sees('This token has no access to these keys.');
    await page.locator('#editor-note.bad', { hasText: 'shop/' }).waitFor();
    await teams.kill();
  });

  it("counts down by the node's clock, whatever the browser's says", async () => {
    await db.set('clock/a', 'v', { ttl: '150min' });
    await visit(primary);
    await page.clock.setFixedTime(Date.now() + 86_400_000);
    await page.reload();
    await open('clock/a');
    await entries()
      .getByText(/^2h \d+m$/)
      .waitFor();
    expect(await page.locator('#deadline').textContent()).to.match(/^expires /);
    expect(await field('Expires in').getAttribute('placeholder')).to.match(/^2h \d+m$/);
  });

  it('shows the age of a stale count of keys', async () => {
    await visit(primary);
    const status = { ...(await primary.status()), keyCount: 5_000_000 };
    let keyCountAgeMs = 2 * 3_600_000;
    await page.route('**/status*', (route) => route.fulfill({ json: { ...status, keyCountAgeMs } }));
    await sees('5,000,000 keys (2h 0m ago)');
    keyCountAgeMs = 0;
    await sees(/^5,000,000 keys$/);
  });

  it('sets, shows and removes a deadline', async () => {
    await visit(replica);
    await button('New key').click();
    await field('Key').fill('deadline');
    await field('Text').fill('v');
    await field('Expires in').fill('soon');
    await button('Save').click();
    await sees(/expected a duration/);
    expect(await db.get('deadline')).to.equal(undefined);
    await field('Expires in').fill('2.5h');
    await save();
    const { expires } = (await db.entry('deadline'))!;
    await sees(`expires ${await page.evaluate<string>(`new Date('${expires}').toLocaleString('sv')`)}`);
    await entries()
      .getByText(/^2h \d+m$/)
      .waitFor();
    await field('Expires in').fill('never');
    await save();
    await sees('does not expire');
    expect(await db.entry('deadline'))
      .to.include({ value: 'v' })
      .and.not.have.property('expires');
  });

  it('says that a value is saved, also if its new deadline can not be read', async () => {
    await db.set('unlisted', 'v');
    await visit(primary, {}, '#key=unlisted');
    await sees('does not expire');
    await page.route(/\/keys\?.*limit=1$/, (route) => route.fulfill({ status: 400, body: '' }));
    await field('Expires in').fill('1h');
    await save();
    expect(await page.getByText('does not expire').isVisible()).to.equal(false);
    expect(await db.entry('unlisted')).to.have.property('expires');
  });

  it('indents JSON, and stores nothing but the edits', async () => {
    const stored = '{"id": 12345678901234567890, "tags": []}';
    await db.set('json/a', stored);
    await visit(primary, {}, '#key=json/a');
    await field('Indent JSON').uncheck();
    expect(await field('Text').inputValue()).to.equal(stored);
    await field('Indent JSON').check();
    const indented = await field('Text').inputValue();
    expect(indented).to.equal('{\n  "id": 12345678901234567890,\n  "tags": []\n}');
    await field('Expires in').fill('1h');
    await save();
    expect(await db.get('json/a')).to.equal(stored);
    await field('Text').fill(indented.replace('[]', '["a b"]'));
    await save();
    await field('Text').fill('{');
    await button('Save').click();
    await sees('no longer JSON');
    await button('Cancel').click();
    expect(await db.get('json/a')).to.equal('{"id":12345678901234567890,"tags":["a b"]}');
  });

  it('shows bytes in hex, downloads them, and keeps them when their deadline changes', async () => {
    const bytes = Uint8Array.from({ length: 5_000 }, (_, index) => index % 256);
    await db.set('bytes/all.bin', bytes);
    await visit(replica, { viewport: { width: 360, height: 900 } }, '#key=bytes/all.bin');
    await sees('5,000 bytes');
    const lines = (await field('Bytes').inputValue()).split('\n');
    expect([lines.length, lines[15], await field('Bytes').isEditable()]).to.deep.equal([
      512,
      '0078  78 79 7a 7b 7c 7d 7e 7f  xyz{|}~.',
      false,
    ]);
    const [download] = await Promise.all([page.waitForEvent('download'), button('Download').click()]);
    expect(new Uint8Array(await readFile(await download.path()))).to.deep.equal(bytes);
    await field('Expires in').fill('1h');
    await save();
    expect(await db.entryBytes('bytes/all.bin'))
      .to.deep.include({ value: bytes })
      .and.have.property('expires');
    await expectAccessible();
  });

  it('fits the lines of hex into their field, also after the window has changed', async () => {
    await db.set('bytes/wide', new Uint8Array(2_000).fill(0xff));
    await visit(primary, { viewport: { width: 1_366, height: 768 } }, '#key=bytes/wide');
    await sees('2,000 bytes');
    for (const width of [1_366, 1_200, 768, 360, 1_920]) {
      await page.setViewportSize({ width, height: 768 });
      await page.evaluate('new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))');
      expect(await page.evaluate('text.scrollWidth - text.clientWidth'), `clipped at ${width}`).to.equal(0);
    }
    expect(await field('Bytes').inputValue()).to.match(/^0000 ( ff){16} /);
  });

  it('has a link to each key and folder, and goes back with the browser', async () => {
    const key = 'link:a/b&c #+%';
    await db.set(key, 'linked');
    await visit(primary);
    await entry('link:').click();
    await entry('link:a/').click();
    const href = await entry(key).getAttribute('href');
    await entry(key).click();
    await page.waitForURL(`${primary.url}/${href}`);
    await page.goBack();
    await sees('Choose a key');
    await page.goBack();
    await entry('link:a/').waitFor();
    await visit(replica, {}, href!);
    await sees('6 bytes');
    await entry(key).and(page.locator('[aria-current]')).waitFor();
    await page.goto(`${replica.url}/#key=missing`);
    await sees('This key does not exist');
    await page.goBack();
    await sees('6 bytes');
  });

  it('makes the key that a link names, also one with a line break', async () => {
    await visit(primary, {}, '#key=two%0Alines');
    await sees('This key does not exist');
    await field('Text').fill('v');
    await save();
    expect(await db.get('two\nlines')).to.equal('v');
  });

  it("keeps the browser's history if the user goes back while a value loads", async () => {
    await db.batch(['a', 'bb', 'ccc'].map((name) => ({ set: `steps/${name}`, value: name })));
    await visit(primary);
    for (const name of ['a', 'bb', 'ccc']) await open(`steps/${name}`);
    const loading = Promise.withResolvers<void>();
    await page.route('**/get/*', (route) => loading.promise.then(() => route.continue()));
    await page.goBack();
    await sees('Loading …');
    await page.goBack();
    loading.resolve();
    await sees('1 byte ·');
    await page.goForward();
    await sees('2 bytes ·');
  });

  it('fills the window with a list that follows deletes and keeps the focus', async () => {
    await primary.fill(101, { prefix: 'follow/' });
    await visit(replica, { viewport: { width: 1_440, height: 1_200 } }, '#prefix=follow/');
    await button('Next').click();
    await entry('follow/99').waitFor();
    await db.del('follow/99');
    await entry('follow/1').focus();
    await db.del('follow/0');
    await entry('follow/0').waitFor({ state: 'detached' });
    expect(await page.locator(':focus').getAttribute('aria-label')).to.equal('follow/1');
    expect((await entries().boundingBox())!.height).to.be.within(900, 1_100);
    expect(await page.evaluate('document.documentElement.scrollHeight')).to.equal(1_200);
  });

  it('shows the number of keys and the disk use', async () => {
    const counted = await cluster.start('counted');
    const own = connect(counted.url);
    await own.batch(Array.from({ length: 1_234 }, (_, index) => ({ set: `key${index}`, value: '' })));
    // A count waits until SQLite has the writes. The node's own count, which the page shows, does not wait.
    await own.count();
    await visit(counted);
    await sees('1,234 keys');
    await sees(/[\d.]+ [KM]iB on disk, [\d.]+ .iB free/);
    await counted.kill();
  });

  it('browses a large table', async () => {
    const keyCount = effort({ quick: 100_000, full: 1_000_000 });
    const large = await cluster.start('large');
    const body = Array.from(
      { length: keyCount },
      (_, index) => `{"key":"user/${1_000_000 + index}","value":"${index}"}\n`,
    ).join('');
    expect((await large.request('POST', '/import', { body })).body).to.contain('"done"');
    // Listing keys waits until SQLite has applied the import. On a busy machine, the page would time out.
    await eventually(async () => {
      const { positions } = await large.status();
      return positions.applied === positions.visible;
    }, 200_000);
    await visit(large);
    await entry('user/').click();
    await button('Next').click();
    await entry('user/1000100').waitFor();
    expect(await page.getByRole('listitem').count()).to.equal(100);
    await button('Previous').click();
    await entry('user/1000000').waitFor();
    await field('Keys that begin with').fill('user/109876');
    await entry('user/1098764').click();
    await eventually(async () => (await field('Text').inputValue()) === '98764');
    await large.kill();
  });

  it('closes the stream of a hidden tab, and later shows each missed change once', async () => {
    await visit(primary);
    await watchAll();
    await db.set('tabs/before', '');
    await sees(/settabs\/before/);
    const closed = page.waitForEvent('requestfailed', (request) => request.url().includes('/watch'));
    await setHidden(page, true);
    await closed;
    await db.set('tabs/meanwhile', '');
    await setHidden(page, false);
    await sees(/settabs\/meanwhile/);
    await sees('Watching all keys');
    expect(await page.locator('#changes a').allTextContents()).to.deep.equal([
      'tabs/meanwhile',
      'tabs/before',
    ]);
  });

  it('says that changes are missing if the log no longer has them', async () => {
    await visit(primary);
    await watchAll();
    await setHidden(page, true);
    await sees('Paused');
    const json = { code: 'position-compacted', detail: 'the log begins later' };
    await page.route(/\/watch.*after=/, (route) => route.fulfill({ status: 410, json }), { times: 1 });
    await setHidden(page, false);
    await sees('Some earlier changes are missing');
    await db.set('tabs/later', '');
    await sees(/settabs\/later/);
  });

  it('leaves connections free when seven visible windows watch', async () => {
    await db.set('windows/key', 'value');
    await visit(primary);
    const first = page;
    await watchAll();
    for (let count = 1; count < 7; count += 1) {
      page = await first.context().newPage();
      await page.goto(primary.url);
      await watchAll();
    }
    await open('windows/key');
    await db.set('windows/meanwhile', '');
    page = first;
    await sees('Paused');
    await page.getByRole('heading', { name: 'Changes' }).click();
    await sees(/setwindows\/meanwhile/);
  });

  it('stops a watch that is paused', async () => {
    await visit(primary);
    await watchAll();
    await setHidden(page, true);
    await sees('Paused');
    await button('Stop').click();
    await sees('Stopped.');
  });

  it("lists the node's checks", async () => {
    await visit(replica);
    await sees(/(\d+) of \1 checks hold on this node/);
  });

  it("shows no green line that another member's checks could refute", async () => {
    await visit(primary);
    await page.route('**/status*', async (route) =>
      route.fulfill({ json: { ...(await primary.status()), failover: failoverStatus() } }),
    );
    await sees(/(\d+) of \1 checks hold on this node/);
    await sees('Automatic failover is ready');
    await sees('It reaches from');
    await page.unrouteAll({ behavior: 'wait' });
    const green = page.locator('#failover.good, #archive.good, #checks-summary.good');
    expect(await green.allTextContents()).to.deep.equal([]);
  });

  it('shows how far the archive reaches', async () => {
    await visit(primary);
    await sees(/It reaches from .+ to (now|\d+ s ago)/);
  });

  it('shows the node that is behind', async () => {
    await visit(primary);
    replica.signal('SIGSTOP');
    await db.set('meanwhile', '');
    await seesMember(/replica replica \d+ s behind/).finally(() => replica.signal('SIGCONT'));
    await seesMember(/replica replica in step/);
  });

  it("shows a failover on the replica's page, and its watch goes on", async () => {
    await visit(replica);
    await seesMember(/replica \(here\) replica in step/);
    await button('Watch').click();
    await sees('Watching all keys');
    await primary.kill();
    await seesMember(/primary primary not connected/);
    await eventually(() => replica.promote());
    await seesMember(/replica \(here\) primary/);
    await replica.set('afterwards', '');
    await sees(/setafterwards/);
    await replica.kill();
    await seesMember(/primary unknown/);
  });
});
