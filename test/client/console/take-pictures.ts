/**
 * Renews the pictures of the console in docs/. It runs three nodes with the data and the load of a small shop.
 * The pictures use the fonts of Debian's `fonts-inter` and `fonts-jetbrains-mono`.
 *
 *   npx node test/client/console/take-pictures.ts
 */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { Browser, Page } from 'playwright-core';
import { type Client, connect } from '../../../lib/client/index.ts';
import { launchChromium } from '../../support/chromium.ts';
import { TestCluster, pause } from '../../support/cluster.ts';

const DOCS = join(import.meta.dirname, '../../../docs');
/** The page shows the URLs of the arbiter and the archive, so their directory has a plain name. */
const DIRECTORY = '/tmp/shop';
const LOAD_MS = 40_000;
const CUSTOMERS = 12_480;
const FIRST_ORDER = 10_412;
const SHOWN_ORDER = `order/${FIRST_ORDER + 5}`;

await mkdir(DIRECTORY);
const cluster = await TestCluster.create();
try {
  const flags = {
    'ack-default': 'step',
    // A busy machine must not start a failover.
    'failover-after-ms': 30_000,
    arbiter: `file://${DIRECTORY}/arbiter`,
    archive: `file://${DIRECTORY}/archive`,
  };
  const { url } = await cluster.start('shop-1', flags);
  await Promise.all(['shop-2', 'shop-3'].map((name) => cluster.start(name, { ...flags, follow: url })));
  await cluster.inStep();
  const db = connect(url, { timeout: '60s' });
  await fillShop(db);
  await using browser = await launchChromium();
  await takePictures(browser, url, db);
} finally {
  await cluster.dispose();
  await rm(DIRECTORY, { recursive: true });
}

async function takePictures(browser: Browser, url: string, db: Client): Promise<void> {
  const common = { deviceScaleFactor: 1.5, locale: 'en-GB' };
  const wide = await browser.newPage({ ...common, viewport: { width: 1_360, height: 900 } });
  await wide.goto(`${url}/#key=${SHOWN_ORDER}`);
  await wide.getByText('Entries').waitFor();
  await wide.getByRole('button', { name: 'Watch' }).click();
  await wide.evaluate('document.activeElement.blur()');
  await wide.mouse.move(0, 0);
  await runShop(db);
  await save(wide, 'console');

  const viewport = { width: 400, height: 634 };
  const narrow = await browser.newPage({ ...common, viewport, colorScheme: 'dark' });
  await narrow.goto(`${url}/#key=cache:page:home`);
  await narrow.getByText('This value is not text').waitFor();
  await narrow.evaluate('document.activeElement.blur(); scrollTo(0, document.body.scrollHeight)');
  await save(narrow, 'console-narrow');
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
async function runShop(db: Client): Promise<void> {
  const beganMs = Date.now();
  for (let round = 0; Date.now() - beganMs < LOAD_MS; round += 1) {
    const seconds = (Date.now() - beganMs) / 1_000;
    const visits = numbers(Math.round(280 + 3 * seconds + 60 * Math.sin(seconds / 3)));
    await Promise.all([
      ...visits.map((id) => db.get(`customer/${((round * 97 + id) % CUSTOMERS) + 1}`)),
      ...visits.filter((id) => id % 4 === 0).map((id) => db.incr(`views:product:${id}`)),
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
