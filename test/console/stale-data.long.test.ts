/** Tests in Chromium what the console shows while its node has no primary. */
import { expect } from 'chai';
import type { Browser, Locator, Page } from 'playwright-core';
import { connect } from '../../lib/client/index.ts';
import { launchChromium } from '../support/chromium.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { openConsole, stepsOn } from './page-steps.ts';

describe("a replica's console", () => {
  let browser: Browser | undefined;
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let page: Page;
  const complaints: string[] = [];
  const { button, entry, field, sees, expectAccessible } = stepsOn(() => page);

  before(async function () {
    requires(this, 'chromium-headless-shell');
    browser = await launchChromium();
    cluster = await TestCluster.create();
    primary = await cluster.start('primary', { 'ack-default': 'step' });
    replica = await cluster.start('replica', { 'ack-default': 'step', follow: primary.url });
    await cluster.inStep();
    await connect(primary.url).batch(['a', 'b'].map((set) => ({ set, value: `value ${set}`, ttl: '1h' })));
    page = await openConsole(browser, `${replica.url}/#key=a`, {}, complaints);
  });
  afterEach(() => expect(complaints.splice(0)).to.deep.equal([]));
  after(async () => {
    if (browser === undefined) return;
    await browser.close();
    await cluster.dispose();
  });

  const notices = (): Locator => page.getByText('This data may be old').filter({ visible: true });
  const untilNoticeCount = (count: number): Promise<unknown> =>
    eventually(async () => (await notices().count()) === count, 30_000);

  it('warns if the node refuses current reads although it is connected, and only then', async () => {
    await entry('b').waitFor();
    const json = { ...(await replica.status()), doubt: 'behind' };
    await page.route('**/status*', (route) => route.fulfill({ json }));
    await page.waitForResponse(/read=current/);
    await page.waitForRequest('**/status*');
    expect(await notices().count()).to.equal(0);
    const refusal = { status: 503, json: { code: 'not-in-step', detail: 'replica may have old data' } };
    await page.route(/read=current/, (route) => route.fulfill(refusal));
    await untilNoticeCount(3);
    await button('Show it anyway').first().click();
    await page.unrouteAll();
    await untilNoticeCount(0);
  });

  it('warns while the primary is frozen, and then goes on with the typed text', async () => {
    await field('Text').fill('typed');
    primary.signal('SIGSTOP');
    await untilNoticeCount(3).finally(() => primary.signal('SIGCONT'));
    await untilNoticeCount(0);
    expect(await page.locator(':focus').inputValue()).to.equal('typed');
    await field('Text').fill('value a');
  });

  it('hides its data behind a notice in each panel when the primary dies, and shows it on request', async () => {
    await button('Watch').click();
    await sees('Watching all keys');
    await primary.kill();
    await untilNoticeCount(3);
    await sees('2 keys (may be old)');
    for (const hidden of [entry('a'), field('Text'), page.getByText('Watching all keys')]) {
      expect(await hidden.isVisible()).to.equal(false);
    }
    await expectAccessible();

    await button('Show it anyway').first().click();
    await entry('b').click();
    await eventually(async () => (await field('Text').inputValue()) === 'value b');
    expect(await notices().count()).to.equal(3);
    await button('Sizes').click();
    await sees('in 2 keys');
    await page.locator('#sizes').getByText('This data may be old').waitFor();
    await button('Close').click();
  });

  it('does so too in a page that is opened afterwards', async () => {
    await page.reload();
    await untilNoticeCount(3);
    await button('Show it anyway').first().click();
    await sees('7 bytes');
  });

  it('drops the notices after a promotion', async () => {
    await eventually(() => replica.promote());
    await untilNoticeCount(0);
    await replica.set('c', '');
    await entry('c').waitFor();
  });

  it('says that its data may be old when its own node is gone', async () => {
    await replica.kill();
    await sees('This data may be old: this node does not answer.');
    expect(await entry('c').isVisible()).to.equal(true);
  });
});
