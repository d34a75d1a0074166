/** The Redis data and the load of a small shop, for the pictures of the console. */
import { hash } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import type { Wire } from '../redis/wire.ts';

type Command = readonly string[];

export const FIRST_ORDER = 10_412;
const CUSTOMERS = 2_480;
const SESSIONS = 3_150;
const PRODUCTS = 400;
const TEAS = ['SENCHA', 'ASSAM', 'OOLONG', 'ROOIBOS', 'MATCHA', 'CHAI'].flatMap((tea) =>
  [50, 100, 250].map((grams) => `TEA-${tea}-${grams}`),
);

export async function fillSite(wire: Wire): Promise<void> {
  const commands: readonly Command[] = [
    ...numbers(CUSTOMERS).map(customerOf),
    ...numbers(SESSIONS).map((id) => [
      'set',
      sessionOf(id),
      bytesOf(id, 190),
      'ex',
      `${1_209_600 - 311 * id}`,
    ]),
    ...numbers(PRODUCTS).map((id) => ['set', productOf(id), bytesOf(id, 2_000), 'ex', `${600 + 7 * id}`]),
    ...numbers(940).map((id) => ['set', `order:archive:${FIRST_ORDER - id}`, orderOf(id)]),
    ...numbers(24).map((id) => ['set', `order:${FIRST_ORDER + id}`, orderOf(id)]),
    ['set', 'exchange-rates', JSON.stringify({ USD: 1.09, GBP: 0.86 }), 'ex', '3000'],
    ['set', 'home-page', gzipSync(bytesOf(1, 9_000)).toString('latin1'), 'ex', '600'],
    ['sadd', 'newsletter', ...numbers(5_000).map((id) => `reader${id}@example.com`)],
    ['zadd', 'bestsellers', ...TEAS.flatMap((tea, index) => [`${40 + ((index * 367) % 900)}`, tea])],
    ['hset', 'settings', 'currency', 'EUR', 'free_shipping_from', '39', 'banner', 'Spring harvest'],
    ['sadd', 'queues', 'default', 'mailers', 'exports'],
    [
      'zadd',
      'retry',
      ...numbers(14).flatMap((id) => [`${Date.now() / 1_000 + 60 * id}`, jobOf('mailers', id)]),
    ],
    [
      'zadd',
      'schedule',
      ...numbers(212).flatMap((id) => [`${Date.now() / 1_000 + id}`, jobOf('default', id)]),
    ],
    ['hset', 'cart:8f3a', 'TEA-SENCHA-100', '2'],
    ['hset', 'feature-flags', 'gift_wrap', 'on', 'new_checkout', 'off'],
    ['set', 'import-lock', 'web-2', 'ex', '300'],
    ['sadd', 'online-users', ...numbers(312).map(String)],
    ['expire', 'online-users', '900'],
    ['sadd', 'processes', 'worker-1:311', 'worker-2:287'],
    ['lpush', 'recent-searches', 'sencha', 'gift box', 'matcha whisk', 'oolong'],
    ['expire', 'recent-searches', '86400'],
    ['set', 'sitemap', 'x'.repeat(84_000), 'ex', '43200'],
    ['set', 'stat:processed', '184022'],
    ['lpush', 'queue:mailers', ...numbers(1_180).map((id) => jobOf('mailers', id))],
    ['lpush', 'queue:exports', ...numbers(620).map((id) => jobOf('exports', id))],
    ...numbers(300).map((id) => ['xadd', 'audit', '*', 'event', 'login', 'user', `${id}`]),
  ];
  for (let start = 0; start < commands.length; start += 500) {
    const replies = await wire.pipeline(commands.slice(start, start + 500));
    const refusal = replies.find((reply) => reply.startsWith('-'));
    if (refusal !== undefined) throw new Error(refusal);
  }
}

/** Sends the reads of some visitors. Most want the same few products, and a few want one that is not cached. */
export async function visit(wire: Wire, round: number, count: number): Promise<void> {
  const gets = (keys: readonly string[]): Promise<unknown> => wire.pipeline(keys.map((key) => ['get', key]));
  await gets(numbers(count / 4).map((id) => sessionOf(((round * 97 + id) % SESSIONS) + 1)));
  await gets(numbers(count).map((id) => productOf(Math.ceil(40 / id))));
  await gets(numbers(count / 15).map((id) => productOf(PRODUCTS + round * count + id)));
}

/** The workers keep up with `default`, fall behind with `mailers`, and work `exports` off. */
export function jobsOf(round: number): readonly Command[] {
  return [
    ['lpush', 'queue:mailers', ...numbers(1 + (round % 2)).map((id) => jobOf('mailers', round + id))],
    round % 7 < 6 ? ['lpush', 'queue:default', jobOf('default', round)] : ['rpop', 'queue:default', '6'],
    ['rpop', 'queue:exports'],
    ['incr', 'stat:processed'],
  ];
}

function orderOf(id: number): string {
  return JSON.stringify({
    customer: `user:${200 + 17 * id}`,
    state: 'awaiting payment',
    items: [{ sku: 'TEA-SENCHA-100', quantity: 2, price: 12.45 }],
    total: 24.9,
    currency: 'EUR',
    isGift: false,
  });
}

/** Returns the numbers from 1 through `count`. */
export function numbers(count: number): readonly number[] {
  return Array.from({ length: count }, (_, index) => index + 1);
}

function customerOf(id: number): Command {
  const fields = { name: 'Ann Weber', email: `ann${id}@example.com`, plan: 'standard', orders: `${id % 9}` };
  return ['hset', `user:${id}`, ...Object.entries(fields).flat()];
}

/** Django puts `:1:` before its keys. */
function sessionOf(id: number): string {
  return `:1:django.contrib.sessions.cache${hash('md5', `${id}`)}`;
}

function productOf(id: number): string {
  return `:1:views:product:${id}`;
}

function bytesOf(id: number, length: number): string {
  return `\x80\x05\x95${hash('sha256', `${id}`)}`.padEnd(length + ((id * 37) % length), '.');
}

/** Returns a job as Sidekiq stores it. */
function jobOf(queue: string, id: number): string {
  const jid = hash('md5', `${queue}${id}`).slice(0, 24);
  return JSON.stringify({ class: 'OrderJob', queue, args: [FIRST_ORDER + id], retry: true, jid });
}
