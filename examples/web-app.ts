/**
 * An Express application keeps its sessions, a login limit, a cache and a job lock in Shiplog, so any number
 * of its processes can run side by side. While the cluster has no primary, sessions and the job wait for one,
 * and visitors without a session still get the product pages.
 */
import { randomUUID } from 'node:crypto';
import type { AddressInfo } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import express from 'express';
import session from 'express-session';
import { Keyv } from 'keyv';
import { KeyvShiplog } from '../lib/client/adapters/keyv.ts'; // In your project: 'shiplog/keyv'
import { ShiplogStore } from '../lib/client/adapters/session.ts'; // In your project: 'shiplog/session'
import { LimitReached, connect } from '../lib/client/index.ts'; // In your project: 'shiplog'

declare module 'express-session' {
  interface SessionData {
    user?: string;
  }
}

const urls =
  process.argv.length > 2 ? process.argv.slice(2) : ['http://127.0.0.1:4455', 'http://127.0.0.1:4466'];
const { PORT = '3000', SESSION_SECRET = randomUUID() } = process.env;
const MINUTE_MS = 60_000;

const db = connect(urls);
// An old description does no harm, unlike a session that outlives its logout.
const cacheStore = new KeyvShiplog(connect(urls, { allowStale: true }), { prefix: 'example/cache/' });
const cache = new Keyv<string>({ store: cacheStore, ttl: MINUTE_MS });
const app = express();

app.use(express.urlencoded());
app.use(
  session({
    store: new ShiplogStore(db, { prefix: 'example/session/' }),
    secret: SESSION_SECRET,
    cookie: { maxAge: 30 * MINUTE_MS, sameSite: 'lax' },
    rolling: true,
    resave: false,
    saveUninitialized: false,
  }),
);

app.get('/', (request, response) => {
  response.json({ user: request.session.user ?? null });
});

app.post('/login', async (request, response, next) => {
  const { user = '', password } = (request.body ?? {}) as { user?: string; password?: string };
  if (!(await mayTryLogin(user))) {
    response.sendStatus(429);
  } else if (password !== 'demo') {
    // The comparison above stands for a real check of the user's password.
    response.sendStatus(401);
  } else {
    request.session.regenerate((error) => {
      if (error) return next(error);
      request.session.user = user;
      response.json({ user });
    });
  }
});

app.get('/products/:id', async (request, response) => {
  const { id } = request.params;
  const cached = await cache.get(id);
  const description = cached ?? (await describeProduct(id));
  if (cached === undefined) await cache.set(id, description);
  response.json({ description, isCached: cached !== undefined });
});

app.post('/report', async (_request, response) => {
  // With `ack: 1`, a replica stores the lock too, so a failover cannot grant the lock a second time.
  await using lock = await db.lock('example/report', { ttl: '30s', ack: 1 });
  const isDue = (await db.get('example/report/sent')) === undefined;
  if (isDue) {
    // This delay stands for the job. The signal aborts the job before another process can get the lock.
    await setTimeout(100, undefined, { signal: lock.signal });
    await db.set('example/report/sent', new Date().toISOString(), { ttl: '1h', ack: 1 });
  }
  response.json({ report: isDue ? 'sent' : 'already sent' });
});

const server = app.listen(Number(PORT), '127.0.0.1', (error) => {
  if (error) throw error;
  console.log(`listening on http://127.0.0.1:${(server.address() as AddressInfo).port}`);
});

/** Counts a login attempt, and returns false if the user has already made five attempts in 15 minutes. */
async function mayTryLogin(user: string): Promise<boolean> {
  try {
    await db.incr(`example/logins/${user}`, { max: 5, window: '15m' });
    return true;
  } catch (error) {
    if (error instanceof LimitReached) return false;
    throw error;
  }
}

/** This function stands for a slow query to another database. */
async function describeProduct(id: string): Promise<string> {
  await setTimeout(20);
  return `product ${id}`;
}
