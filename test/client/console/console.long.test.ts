/** Tests the web console in Chromium. With SCREENSHOTS=1, the tests also renew the manual's pictures. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import axe from 'axe-core';
import { expect } from 'chai';
import { type Browser, type BrowserContextOptions, type Locator, type Page, chromium } from 'playwright-core';
import { LIMITS } from '../../../lib/base/limits.ts';
import { type Client, connect } from '../../../lib/client/index.ts';
import { type NodeProcess, TestCluster, eventually, pause } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';

describe('the console', () => {
  let browser: Browser | undefined;
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let db: Client;
  let page: Page;
  const complaints: string[] = [];

  before(async function () {
    requires(this, 'chromium');
    browser = await chromium.launch({ executablePath: '/usr/bin/chromium' });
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

  async function visit({ url }: NodeProcess, options: BrowserContextOptions = {}): Promise<void> {
    await replica.caughtUpWith(primary);
    page = await (
      await browser!.newContext({ viewport: { width: 1_440, height: 900 }, ...options })
    ).newPage();
    page.on('pageerror', ({ message }) => complaints.push(message));
    page.on(
      'console',
      (message) => message.text().includes('Security Policy') && complaints.push(message.text()),
    );
    page.on('request', (request) => !request.url().includes(url) && complaints.push(request.url()));
    await page.goto(url);
  }

  const button = (name: string): Locator => page.getByRole('button', { name, exact: true });
  const field = (label: string): Locator => page.getByLabel(label, { exact: true });
  const sees = (text: string | RegExp): Promise<void> => page.getByText(text).first().waitFor();
  const seesMember = (name: RegExp): Promise<void> => page.getByRole('row', { name }).waitFor();

  async function open(key: string, shownAs = key): Promise<void> {
    await field('Keys that begin with').fill(key.slice(0, key.lastIndexOf('/') + 1));
    await page
      .getByRole('list', { name: 'Keys' })
      .getByRole('button', { name: shownAs, exact: true })
      .click();
    await eventually(async () => (await field('Key').inputValue()) === shownAs);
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

  async function expectAccessible(): Promise<void> {
    await page.evaluate(axe.source);
    expect(
      await page.evaluate(
        'axe.run().then(({ violations }) => violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`))',
      ),
    ).to.deep.equal([]);
    expect(
      await page.evaluate('document.documentElement.scrollWidth - innerWidth'),
      'pixels beyond the window',
    ).to.be.at.most(0);
  }

  for (const [width, colorScheme, picture] of [
    [1_440, 'light', 'console'],
    [360, 'dark', 'console-narrow'],
    [1_440, 'dark'],
    [360, 'light'],
  ] as const) {
    it(`shows changes as they happen, and axe finds nothing: ${width} px, ${colorScheme}`, async () => {
      const isPictured = picture !== undefined && process.env['SCREENSHOTS'] === '1';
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
      await button('Refresh').click();
      await sees('Entries 1 to 3');
      for (let round = 0; round < (isPictured ? 400 : 0); round += 1) {
        await Promise.all([
          primary.fill(round % 90),
          ...Array.from({ length: 120 }, () => db.get('order/1042')),
          pause(30),
        ]);
      }
      await eventually(() =>
        db.get('order/1042').then(() => page.getByText(/[1-9][\d.K]* reads\/s/).isVisible()),
      );
      await page.evaluate('scrollTo(0, 0)');
      if (isPictured) {
        await page.screenshot({
          path: join(import.meta.dirname, `../../../docs/${picture}.png`),
          fullPage: width > 360,
        });
      }
      await expectAccessible();
    });
  }

  it('overwrites nothing that has changed meanwhile, and keeps the deadline', async () => {
    await db.set('edit/me', 'first');
    await visit(replica);
    await open('edit/me');
    await db.set('edit/me', 'theirs', { ttl: '1h' });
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
    await button('Save').click();
    await sees('Saved.');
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
    await press('Tab', 'Tab', 'Tab', 'k', '/', 'Shift+Tab', 'Enter');
    await focused('key');
    await press('End', 'b', 'Tab', 'v', 'Tab', 'Enter');
    await button('k/b').waitFor();
    await press('Shift+Tab', 'Shift+Tab', 'Shift+Tab', 'ArrowDown', 'Enter');
    await focused('text');
    await press('Tab', 'Tab', 'Tab', 'Tab', 'Enter');
    await sees('Delete k/b?');
    await press('Escape');
    expect(await db.get('k/b')).to.equal('v');
    await press('Enter');
    await sees('Delete k/b?');
    await press('Tab', 'Enter');
    await sees('Deleted.');
    expect(await db.get('k/b')).to.equal(undefined);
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
    await field('Access token').fill('wrong');
    await button('Continue').click();
    await sees('does not know this token');
    await expectAccessible();
    await field('Access token').fill(`client-read ${secret}`);
    await button('Continue').click();
    await sees('No keys here.');
    await page.reload();
    await button('New key').click();
    await field('Key').fill('key');
    await button('Save').click();
    await sees('expected one for client-write');
    page = await page.context().newPage();
    await page.goto(guarded.url);
    await sees('This node needs a token');
    await guarded.kill();
  });

  it('browses a million keys', async () => {
    const large = await cluster.start('large');
    const body = Array.from(
      { length: 1_000_000 },
      (_, index) => `{"key":"user/${1_000_000 + index}","value":"${index}"}\n`,
    ).join('');
    expect((await large.request('POST', '/import', { body })).body).to.contain('"done"');
    // Listing keys waits until SQLite has applied the import. On a busy machine, the page would time out.
    await eventually(async () => {
      const { positions } = await large.status();
      return positions.applied === positions.visible;
    }, 200_000);
    await visit(large);
    await button('user/').click();
    await button('Next').click();
    await button('user/1000100').waitFor();
    expect(await page.getByRole('listitem').count()).to.equal(100);
    await button('Previous').click();
    await button('user/1000000').waitFor();
    await field('Keys that begin with').fill('user/198765');
    await button('user/1987654').click();
    await eventually(async () => (await field('Text').inputValue()) === '987654');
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
    expect(await page.locator('#changes button').allTextContents()).to.deep.equal([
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
