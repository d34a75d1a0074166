/**
 * Several servers share one rate limit. Each user has one counter, which the primary increments atomically.
 * The counter expires at the end of its time window.
 */
import { randomUUID } from 'node:crypto';
import { type Client, LimitReached, connect } from '../lib/client/index.ts'; // In your project: 'shiplog'

const urls =
  process.argv.length > 2 ? process.argv.slice(2) : ['http://127.0.0.1:4455', 'http://127.0.0.1:4466'];

/** Counts a request, and returns false if the user has already made three in this minute. */
async function isAllowed(db: Client, user: string): Promise<boolean> {
  try {
    await db.incr(`example/rate/${user}`, { max: 3, window: '1m' });
    return true;
  } catch (error) {
    if (error instanceof LimitReached) return false;
    throw error;
  }
}

// Two clients stand for two servers behind a load balancer.
const servers = { east: connect(urls), west: connect(urls.toReversed()) };
const user = randomUUID();

for (const name of ['east', 'west', 'east', 'west', 'east'] as const) {
  console.log(`${name}: ${(await isAllowed(servers[name], user)) ? 'allowed' : 'too many requests'}`);
}
