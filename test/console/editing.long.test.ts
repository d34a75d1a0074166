/** Tests in Chromium how the console edits beside other clients, and across a change of its token. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Browser, Page } from 'playwright-core';
import { type Client, connect } from '../../lib/client/index.ts';
import { launchChromium } from '../support/chromium.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { openConsole, stepsOn } from './page-steps.ts';

const [ADMIN, SHOP] = ['a'.repeat(32), 's'.repeat(32)];

describe("the console's editor", () => {
  let browser: Browser | undefined;
  let cluster: TestCluster;
  let node: NodeProcess;
  let db: Client;
  let page: Page;
  const complaints: string[] = [];
  const { button, entry, field, sees, enterToken } = stepsOn(() => page);

  before(async function () {
    requires(this, 'chromium-headless-shell');
    browser = await launchChromium();
    cluster = await TestCluster.create();
    const file = join(cluster.directory, 'tokens');
    const tokens = [`admin ${ADMIN}`, `replication ${'n'.repeat(32)}`, `client-write prefix=shop/ ${SHOP}`];
    await writeFile(file, tokens.join('\n'), { mode: 0o600 });
    node = await cluster.start('primary', { 'token-file': file });
    db = connect(node.url, { token: ADMIN });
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

  async function visit(fragment: string, ...tokens: readonly string[]): Promise<void> {
    page = await openConsole(browser!, `${node.url}/${fragment}`, {}, complaints);
    for (const token of tokens) await enterToken(token);
  }

  async function edit(key: string): Promise<void> {
    await db.set(key, 'old');
    await visit(`#key=${key}`, ADMIN);
    await sees('3 bytes');
  }

  const focused = (id: string): Promise<void> => page.locator(`#${id}:focus`).waitFor();

  it("keeps a shared link until a token is accepted, and none of that token's names for the next", async () => {
    await db.batch(['secret/payroll', 'secret/plans'].map((set) => ({ set, value: set })));
    await visit('#key=secret/payroll', 'mistyped', ADMIN);
    await sees('14 bytes');
    await entry('secret/plans').click();
    await sees('12 bytes');
    await button('Change token').click();
    await enterToken(SHOP);
    const expectNoName = async (): Promise<void> => {
      await sees('limited to these prefixes');
      await sees('Choose a key');
      const fields = ['#prefix', '#key'].map((id) => page.locator(id).inputValue());
      expect([page.url(), await page.content(), ...(await Promise.all(fields))].join()).not.to.include(
        'secret',
      );
    };
    await expectNoName();
    await page.goBack();
    await expectNoName();
  });

  it('says that it uses the previous token if the user stays with unsaved text', async () => {
    await edit('secret/unsaved');
    await field('Text').fill('typed');
    page.once('dialog', (question) => void question.dismiss());
    await button('Change token').click();
    await field('Access token').fill(SHOP);
    await button('Continue').click({ noWaitAfter: true });
    await sees('still reads and saves with the previous token');
    await button('Save').click();
    await sees(/^Saved\.$/);
    await page.reload();
    await sees('limited to these prefixes');
    expect([page.url(), await page.locator('#old-token').isVisible()]).to.deep.equal([
      `${node.url}/#`,
      false,
    ]);
  });

  for (const [gesture, clickCount] of [
    ['a slow double click', 2],
    ['a double tap', 1],
  ] as const) {
    it(`takes the end of ${gesture} on Delete as no answer to "Delete anyway"`, async () => {
      await edit('contested');
      await db.set('contested', 'theirs');
      await button('Delete').click();
      // A stopped clock keeps the button disabled, however slow the machine is.
      if (clickCount === 1) await page.clock.pauseAt(Date.now() + 60_000);
      await page.locator('#agree').click();
      await sees('Delete it anyway?');
      await button('Delete anyway').hover();
      if (clickCount === 2) await page.locator('#agree:enabled').waitFor();
      await page.mouse.down({ clickCount });
      await page.mouse.up({ clickCount });
      expect(await page.locator('#question').isVisible()).to.equal(true);
      await button('Cancel').click();
      await sees('Nothing was deleted');
      expect(await db.get('contested')).to.equal('theirs');
    });
  }

  it('says that the key is gone, for Save and for each kind of Delete', async () => {
    await edit('gone');
    await db.set('gone', 'theirs');
    await button('Delete').click();
    await page.locator('#agree').click();
    await sees('Delete it anyway?');
    await db.del('gone');
    await button('Delete anyway').click();
    await sees('Nothing was deleted: the key is gone');
    await field('Text').fill('mine');
    await button('Save').click();
    await sees('Nothing was written: the key is gone');
    await button('Delete').click();
    await page.locator('#agree').click();
    await sees('Nothing was deleted: the key is gone');
    expect([await db.get('gone'), await field('Text').inputValue()]).to.deep.equal([undefined, 'mine']);
  });

  it('accepts the time that it shows as a TTL', async () => {
    await edit('timed');
    await field('Expires in').fill('1h 57m');
    await button('Save').click();
    await sees(/^Saved\.$/);
    const leftMs = Date.parse((await db.entry('timed'))!.expires!) - Date.now();
    expect(leftMs / 60_000).to.be.within(116, 117);
  });

  it('keeps the focus on Next, and moves it to Previous on the last page', async () => {
    await db.batch(Array.from({ length: 201 }, (_, index) => ({ set: `many/${index}`, value: '' })));
    await visit('#prefix=many/', ADMIN);
    await button('Next').press('Enter');
    await sees('Entries 101 to 200');
    await page.keyboard.press('Enter');
    await sees('Entries 201 to 201');
    await focused('previous');
  });

  it('keeps the focus on History after an old value is put back', async () => {
    await db.set('past', 'first');
    await edit('past');
    await button('History').click();
    await page.getByRole('list', { name: 'Writes' }).getByRole('button').nth(1).click();
    await button('Put this back').click();
    await button('Put back').click();
    await sees('The old value is back');
    await focused('show-history');
  });

  it("counts a limited token's few keys again soon after a slow count", async () => {
    await visit('#');
    await page.route(
      /\/keys\?.*count=true/,
      async (route) => {
        await page.clock.setSystemTime(Date.now() + 1_000);
        await route.continue();
      },
      { times: 1 },
    );
    await enterToken(SHOP);
    await sees('0 keys for this token');
    await db.set('shop/a', '');
    await eventually(() => page.getByText('1 key for this token').isVisible(), 40_000);
  });
});
