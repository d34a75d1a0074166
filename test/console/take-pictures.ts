/**
 * Renews the pictures of the console in docs/images. It runs three nodes and two gateways, with the data and the load of a
 * small shop. The pictures use the fonts of Debian's `fonts-inter` and `fonts-jetbrains-mono`.
 *
 *   npx node test/console/take-pictures.ts
 */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { type Client, connect } from '../../lib/client/index.ts';
import { startLocalGateway } from '../redis/local-gateway.ts';
import { Wire } from '../redis/wire.ts';
import { launchChromium } from '../support/chromium.ts';
import { TestCluster, pause } from '../support/cluster.ts';
import { stepsOn } from './page-steps.ts';
import { FIRST_ORDER, fillSite, jobsOf, numbers, visit } from './redis-site.ts';

const DOCS = join(import.meta.dirname, '../../docs/images');
/** The page shows the URLs of the arbiter and the archive, so their directory has a plain name. */
const DIRECTORY = '/tmp/shop';
/** The load lasts longer than a minute, so that the queues' rates no longer include the filling of the site. */
const LOAD_MS = 70_000;
const SITE = 'redis/0/';
const SHOWN_ORDER = `${SITE}order:${FIRST_ORDER + 5}`;

await mkdir(DIRECTORY);
const cluster = await TestCluster.create();
try {
  const clients = ['storefront', 'checkout', 'ops'].map(
    (name) => `client-write name=${name} ${tokenOf(name)}`,
  );
  const tokens = [
    ...clients,
    `client-read name=reports ${tokenOf('reports')}`,
    `replication ${tokenOf('nodes')}`,
  ];
  await writeFile(`${DIRECTORY}/tokens`, tokens.join('\n'), { mode: 0o600 });
  const flags = {
    'token-file': `${DIRECTORY}/tokens`,
    'slow-call-ms': 2_000,
    'ack-default': 'step',
    // A busy machine must not start a failover.
    'failover-after-ms': 30_000,
    arbiter: `file://${DIRECTORY}/arbiter`,
    archive: `file://${DIRECTORY}/archive`,
  };
  const { url } = await cluster.start('shop-1', flags);
  await Promise.all(['shop-2', 'shop-3'].map((name) => cluster.start(name, { ...flags, follow: url })));
  await cluster.inStep();
  const access = { token: tokenOf('storefront') };
  await using first = await startLocalGateway(cluster.nodes, { name: 'web-1:2114', access });
  await using second = await startLocalGateway(cluster.nodes, { name: 'web-2:1873', access });
  using firstWire = new Wire(first.port);
  using secondWire = new Wire(second.port);
  await fillSite(firstWire);
  for (const { gateway } of [first, second]) gateway.startReports();
  await using browser = await launchChromium();
  await takePictures(browser, url, [firstWire, secondWire]);
} finally {
  await cluster.dispose();
  await rm(DIRECTORY, { recursive: true });
}

async function takePictures(browser: Browser, url: string, wires: readonly Wire[]): Promise<void> {
  const viewport = { width: 1_366, height: 800 };
  const wide = await openPage(browser, `${url}/#key=${SITE}bestsellers`, { viewport });
  await wide.getByText('Entries 1 to').waitFor();
  await wide.getByRole('button', { name: 'Watch' }).click();
  await wide.evaluate('document.activeElement.blur(); scrollTo(0, 0)');
  await wide.mouse.move(0, 0);
  await runShop(wires, clientOf(url, 'reports'));
  await wide.screenshot({ path: join(DOCS, 'console.png'), fullPage: true });
  await wide.setViewportSize({ ...viewport, height: 1_000 });
  await wide.goto(`${url}/#key=${SHOWN_ORDER}`);
  await takeDialogs(wide, clientOf(url, 'checkout'));

  const phone = { viewport: { width: 400, height: 700 }, colorScheme: 'dark' } as const;
  const narrow = await openPage(browser, `${url}/#prefix=${SITE}:1:`, phone);
  await narrow.getByText('Entries 1 to').waitFor();
  await narrow.screenshot({ path: join(DOCS, 'console-narrow.png') });
}

async function takeDialogs(page: Page, db: Client): Promise<void> {
  const { button, sees } = stepsOn(() => page);
  const saveDialog = async (name: string): Promise<void> => {
    await page.mouse.move(0, 0);
    await page.getByRole('dialog').screenshot({ path: join(DOCS, `console-${name}.png`) });
    await button('Close').click();
  };
  // A replica that stalls makes a write slow.
  const replica = cluster.nodes.at(-1)!;
  replica.signal('SIGSTOP');
  await Promise.all([
    db.set(`${SITE}stock:TEA-SENCHA-100`, '41', { ack: 2 }),
    pause(2_200).then(() => replica.signal('SIGCONT')),
  ]);
  await button('Traffic').click();
  await sees('Busiest clients');
  await saveDialog('traffic');

  let order = JSON.parse((await db.get(SHOWN_ORDER))!) as object;
  for (const change of [
    { isGift: true },
    { state: 'paid' },
    { state: 'shipped', total: 29.8 },
    { items: [] },
  ]) {
    order = { ...order, ...change };
    await db.set(SHOWN_ORDER, JSON.stringify(order));
    await pause(1_500);
  }
  await button('History').click();
  await sees('No older write');
  await button(/\d B$/).nth(1).click();
  await saveDialog('history');

  await db.batch(numbers(940).map((id) => ({ del: `${SITE}order:archive:${FIRST_ORDER - id}` })));
  await button('Undo…').click();
  await button('Choose').first().click();
  await sees('to bring back');
  await saveDialog('undo');
}

async function openPage(browser: Browser, url: string, options: BrowserContextOptions): Promise<Page> {
  const page = await browser.newPage({ deviceScaleFactor: 1.5, locale: 'en-GB', ...options });
  await page.addInitScript(`sessionStorage.setItem('token', '${tokenOf('ops')}')`);
  await page.goto(url);
  return page;
}

function clientOf(url: string, name: string): Client {
  return connect(url, { timeout: '60s', token: tokenOf(name) });
}

function tokenOf(name: string): string {
  return name.padEnd(32, '0');
}

/** Reads at a rate that rises and falls, and moves jobs. */
async function runShop([first, second]: readonly Wire[], reports: Client): Promise<void> {
  const beganMs = Date.now();
  for (let round = 0; Date.now() - beganMs < LOAD_MS; round += 1) {
    const seconds = (Date.now() - beganMs) / 1_000;
    const visitors = Math.round(200 + 3 * seconds + 60 * Math.sin(seconds / 3));
    await Promise.all([
      visit(first!, round, visitors),
      visit(second!, round + 1_000, visitors / 2).then(() => second!.pipeline(jobsOf(round))),
      reports.page({ prefix: `${SITE}order:` }),
      pause(200),
    ]);
  }
}
