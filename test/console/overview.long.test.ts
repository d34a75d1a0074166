/** Tests in Chromium how the console lists, finds and watches the data of Redis gateways. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { type LocalGateway, startLocalGateway } from '../redis/local-gateway.ts';
import { Wire } from '../redis/wire.ts';
import { launchChromium } from '../support/chromium.ts';
import { type NodeProcess, TestCluster, eventually, pause } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { openConsole, stepsOn } from './page-steps.ts';

const [OPS, BLOG] = ['o'.repeat(32), 'b'.repeat(32)];
const MARKUP = '<img src=x onerror="throw 1">';
const SESSION = `django.contrib.sessions.cache${'k7'.repeat(16)}`;

describe("the console's overview of Redis data", () => {
  let browser: Browser | undefined;
  let cluster: TestCluster;
  let node: NodeProcess;
  let gateways: readonly LocalGateway[];
  let shop: Wire;
  let page: Page;
  const complaints: string[] = [];
  const { button, entry, field, sees, enterToken, expectAccessible } = stepsOn(() => page);

  before(async function () {
    requires(this, 'chromium-headless-shell');
    browser = await launchChromium();
    cluster = await TestCluster.create();
    const file = join(cluster.directory, 'tokens');
    const tokens = [`admin ${OPS}`, `replication ${'n'.repeat(32)}`, `client-write prefix=blog/ ${BLOG}`];
    await writeFile(file, tokens.join('\n'), { mode: 0o600 });
    node = await cluster.start('primary', {
      'token-file': file,
      'queue-keys': 'work:*,comments',
      'queue-stuck-ms': '1s',
    });
    gateways = await Promise.all([
      startLocalGateway([node], { name: `web ${MARKUP}`, access: { token: OPS }, leafBytes: 256 }),
      startLocalGateway([node], {
        name: 'blog-1',
        access: { token: BLOG },
        prefix: 'blog/',
        hasNearCache: false,
      }),
    ]);
    shop = new Wire(gateways[0]!.port);
    using blog = new Wire(gateways[1]!.port);
    const many = Array.from({ length: 1_200 }, (_, index) => `member-${index}`);
    await shop.pipeline([
      ['hset', 'user:7', 'name', 'Ann', 'plan', 'pro'],
      ['sadd', 'user:all', ...many],
      ['zadd', 'user:best', '1', 'Ann'],
      ['rpush', 'user:mail', ...many],
      ['xadd', 'user:news', '*', 'joined', 'Ann'],
      ['set', `user:${MARKUP}`, '{"~shiplog-c7f3e19a/hash":', 'ex', '9000'],
      ['set', 'page:/a?b=1', ''],
      ['select', '3'],
      ['set', 'user:7', 'third'],
      ['select', '0'],
    ]);
    await blog.pipeline([
      ['set', 'user:70', ''],
      ['rpush', 'comments', 'a'],
      ['set', `:1:${SESSION}`, 'x'.repeat(300), 'ex', '1209600'],
    ]);
    for (const { gateway } of gateways) gateway.startReports();
  });
  afterEach(async () => {
    for (const context of browser?.contexts() ?? []) await context.close();
    expect(complaints.splice(0)).to.deep.equal([]);
  });
  after(async () => {
    if (browser === undefined) return;
    await browser.close();
    shop[Symbol.dispose]();
    for (const gateway of gateways) await gateway[Symbol.asyncDispose]();
    await cluster.dispose();
  });

  async function visit(token: string, fragment: string, options: BrowserContextOptions = {}): Promise<void> {
    page = await openConsole(browser!, `${node.url}/${fragment}`, options, complaints);
    await enterToken(token);
  }

  /** Waits until these are the rows, with a bar between their cells. */
  async function seesRows(selector: string, expected: readonly string[]): Promise<void> {
    let rows: unknown;
    const script = `[...document.querySelectorAll('${selector}')].map((row) =>
      [...row.children].map((cell) => cell.textContent).filter(Boolean).join(' | ').replace(/2h \\d+m$/, '2h'))`;
    await eventually(async () => String((rows = await page.evaluate(script))) === String(expected)).catch(
      () => {},
    );
    expect(rows).to.deep.equal(expected);
  }

  async function finds(search: string, names: readonly string[]): Promise<void> {
    await field('Keys that begin with').fill(search);
    await seesRows(
      '#keys a',
      names.map((name) => name.replace(/(?<=.)(?=.{8}$)/, ' | ')),
    );
  }

  it('lists types, sizes and lifetimes, and finds keys by their Redis names', async () => {
    await visit(OPS, '#prefix=redis/0/user:');
    await seesRows('#keys li', [
      '7 | hash | 2 fields | never',
      `${MARKUP} | string | 26 B | 2h`,
      'all | set | 1,200 members | never',
      'best | sorted set | 1 member | never',
      'mail | list | 1,200 items | never',
      'news | stream | 1 entry | never',
    ]);
    await field('Keys that begin with').fill('user:7');
    await seesRows('#keys li', [
      'redis/0/user:7* | Redis database 0',
      'user:7 | hash | 2 fields | never',
      'redis/3/user:7* | Redis database 3',
      'user:7 | string | 5 B | never',
      'blog/0/user:7* | Redis database 0',
      'user:70 | string | 0 B | never',
    ]);
    await entry('redis/3/user:7').click();
    await eventually(async () => (await field('Text').inputValue()) === 'third');
    await expectAccessible();
    await finds('page:/a?b', ['redis/0/page:/a?b*', 'page:/a?b=1']);
    await finds('redis/3/user:*', ['redis/3/user:*', '7']);
    await finds('user:b*t', ['redis/0/user:b*', 'user:best']);
    await sees('Only the text before the first wildcard counts');
    await finds('user:b*', ['redis/0/user:b*', 'user:best']);
    await page.getByText('Only the text before').waitFor({ state: 'detached' });
    await button('Sizes').click();
    await sees('Sizes of the keys under redis/0/user:b');
    await button('Close').click();
    await finds('nobody', []);
    await sees('as in redis/0/user:7');
  });

  it('measures and watches all databases in which a search finds keys', async () => {
    await visit(OPS, '#');
    await sees('Redis keys');
    await field('Keys that begin with').fill('user:7*');
    await button('Sizes').click();
    await sees('in 3 keys');
    expect(await page.locator('#folder-sizes a').allTextContents()).to.have.members([
      'redis/0/user:7',
      'redis/3/user:7',
      'blog/0/user:7',
    ]);
    await button('Close').click();
    await button('Watch').click();
    await sees('Watching blog/0/user:7, redis/0/user:7, redis/3/user:7');
    await shop.pipeline([
      ['hset', 'user:7', 'plan', 'max'],
      ['select', '3'],
      ['set', 'user:7', 'other'],
      ['select', '0'],
    ]);
    for (const change of [/setredis\/0\/user:7/, /setredis\/3\/user:7/]) await sees(change);
  });

  it('puts a stuck queue first, and shows the gateways with their hits', async () => {
    using blog = new Wire(gateways[1]!.port);
    await blog.call('mget', 'user:70', 'a', 'b', 'c');
    await visit(OPS, '');
    await page.getByRole('row', { name: /blog-1 blog\/ · 1 client .+ 25% off/ }).waitFor();
    await sees(`web ${MARKUP}`);
    await eventually(async () => {
      await shop.call('rpush', `work:${MARKUP}`, 'job'.repeat(50));
      await pause(100);
      return page.locator('#queues tr:first-child', { hasText: /work:<img.+stuck/ }).isVisible();
    }, 60_000);
    expect(await page.locator('#queues tr').count()).to.equal(2);
    await button('Show 3 other keys').click();
    await page.getByRole('row', { name: 'redis/0/user:mail 1,200 steady' }).waitFor();
    // The pages of the long lists are no queues.
    expect([await page.locator('#queues tr').count(), await page.locator('body img').count()]).to.deep.equal([
      5, 0,
    ]);
    await page.locator('#queues').getByRole('link', { name: 'blog/0/comments' }).click();
    await page.waitForURL(/key=blog\/0\/comments/);
  });

  it('begins with the keys on a phone, and shows a limited token only its own site', async () => {
    await visit(BLOG, '#prefix=:1:*', { viewport: { width: 360, height: 640 }, colorScheme: 'dark' });
    const endOfName = entry(`blog/0/:1:${SESSION}`).getByText(/^(k7){4}$/);
    const { x, y, width, height } = (await endOfName.boundingBox())!;
    expect([x + width < 360, y < 320, height < 30]).to.deep.equal([true, true, true]);
    await sees('blog-1');
    await page.locator('#queues', { hasText: 'comments' }).waitFor();
    expect(await page.locator('body').innerText()).not.to.match(/redis\/|web|mail/);
    await expectAccessible();
  });
});
