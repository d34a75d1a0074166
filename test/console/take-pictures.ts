/**
 * Renews the pictures of the console in docs/. It runs three nodes with the data and the load of a small shop.
 * The pictures use the fonts of Debian's `fonts-inter` and `fonts-jetbrains-mono`.
 *
 *   npx node test/console/take-pictures.ts
 */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { type Client, connect } from '../../lib/client/index.ts';
import { launchChromium } from '../support/chromium.ts';
import { TestCluster, pause } from '../support/cluster.ts';
import { stepsOn } from './page-steps.ts';

const DOCS = join(import.meta.dirname, '../../docs');
/** The page shows the URLs of the arbiter and the archive, so their directory has a plain name. */
const DIRECTORY = '/tmp/shop';
const LOAD_MS = 40_000;
const CUSTOMERS = 12_480;
const FIRST_ORDER = 10_412;
const SHOWN_ORDER = `order/${FIRST_ORDER + 5}`;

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
  const db = clientOf(url, 'checkout');
  await fillShop(db);
  await using browser = await launchChromium();
  await takePictures(browser, url, db);
} finally {
  await cluster.dispose();
  await rm(DIRECTORY, { recursive: true });
}

async function takePictures(browser: Browser, url: string, db: Client): Promise<void> {
  const wide = await openPage(browser, `${url}/#key=${SHOWN_ORDER}`, {
    viewport: { width: 1_366, height: 930 },
  });
  await wide.getByText('Entries').waitFor();
  await wide.getByRole('button', { name: 'Watch' }).click();
  await wide.evaluate('document.activeElement.blur()');
  await wide.mouse.move(0, 0);
  await runShop(url, db);
  await save(wide, 'console');
  await takeDialogs(wide, db);

  const viewport = { width: 400, height: 626 };
  const narrow = await openPage(browser, `${url}/#key=cache:page:home`, { viewport, colorScheme: 'dark' });
  await narrow.getByText('This value is not text').waitFor();
  await narrow.evaluate('document.activeElement.blur(); scrollTo(0, document.body.scrollHeight)');
  await save(narrow, 'console-narrow');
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
    db.set('stock/TEA-SENCHA-100', '41', { ack: 2 }),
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

  await db.batch(numbers(940).map((id) => ({ del: `order/archive/${FIRST_ORDER - id}` })));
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

async function save(page: Page, name: string): Promise<void> {
  await page.screenshot({ path: join(DOCS, `${name}.png`) });
}

async function fillShop(db: Client): Promise<void> {
  const home =
    '<!doctype html><title>Tea and more</title><h1>Fresh from the spring harvest</h1><ul id="teas">';
  await Promise.all([
    ...numbers(CUSTOMERS).map((id) => db.set(`customer/${id}`, JSON.stringify({ id, plan: 'standard' }))),
    ...numbers(3_150).map((id) => db.set(`session:${id}`, `customer/${id}`, { ttl: '30m' })),
    ...numbers(940).map((id) => db.set(`order/archive/${FIRST_ORDER - id}`, orderOf(id))),
    ...numbers(7).map((id) => db.set(`order/returns/${FIRST_ORDER - 31 * id}`, orderOf(id))),
    db.set('cache:page:home', gzipSync(home), { ttl: '10m' }),
  ]);
  for (const id of numbers(24)) {
    // An order that is not paid yet expires.
    const ttl = [undefined, '2d', undefined, undefined, '7d', undefined, `${20 + id}m`][(id - 1) % 7];
    await db.set(`order/${FIRST_ORDER + id}`, orderOf(id), { ttl });
  }
}

/** Reads and writes at a rate that rises and falls, and changes an order about once a second. */
async function runShop(url: string, db: Client): Promise<void> {
  const storefront = clientOf(url, 'storefront');
  const reports = clientOf(url, 'reports');
  const beganMs = Date.now();
  for (let round = 0; Date.now() - beganMs < LOAD_MS; round += 1) {
    const seconds = (Date.now() - beganMs) / 1_000;
    const visits = numbers(Math.round(280 + 3 * seconds + 60 * Math.sin(seconds / 3)));
    await Promise.all([
      ...visits.map((id) => storefront.get(`customer/${((round * 97 + id) % CUSTOMERS) + 1}`)),
      ...visits
        .filter((id) => id % 4 === 0)
        .map((id) => storefront.incr(`views:product:${Math.ceil(200 / id)}`)),
      storefront.getBytes('cache:page:home'),
      reports.page({ prefix: 'order/' }),
      round % 5 === 0 && changeOrder(db, round / 5),
      pause(200),
    ]);
  }
}

async function changeOrder(db: Client, step: number): Promise<void> {
  const key = `order/${FIRST_ORDER + 25 + step}`;
  if (step % 7 === 6) await db.del(`order/${FIRST_ORDER + 20 + step}`);
  else await db.set(key, orderOf(step), { ttl: step % 5 === 3 ? '3s' : undefined });
}

function orderOf(id: number): string {
  return JSON.stringify({
    customer: `customer/${4_200 + 17 * id}`,
    state: 'awaiting payment',
    items: [{ sku: 'TEA-SENCHA-100', quantity: 2, price: 12.45 }],
    total: 24.9,
    currency: 'EUR',
    isGift: false,
  });
}

/** Returns the numbers from 1 through `count`. */
function numbers(count: number): readonly number[] {
  return Array.from({ length: count }, (_, index) => index + 1);
}
