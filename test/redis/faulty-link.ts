import { once } from 'node:events';
import { type Fetch, problem } from '../client/fake-fetch.ts';

/** Stands between a gateway and its node as the gateway's `fetch`. It records requests, and holds or refuses them. */
export class FaultyLink {
  /** The method, target and body of each request. */
  readonly requests: string[] = [];
  /** Requests that match get `503`, as from a cluster without a primary. */
  refuses: RegExp | undefined;
  /** Requests that match stay under way until `deliver`, even if their sender gives up. */
  holds: RegExp | undefined;
  readonly #held: (() => Promise<void>)[] = [];

  get heldCount(): number {
    return this.#held.length;
  }

  readonly fetch: Fetch = async (url, init) => {
    const { pathname, search } = new URL(url);
    const request = `${init.method} ${pathname}${search} ${typeof init.body === 'string' ? init.body : ''}`;
    this.requests.push(request);
    if (this.refuses?.test(request) === true) return problem(503, 'no-primary');
    if (this.holds?.test(request) !== true) return fetch(url, init);
    return new Promise((resolve, reject) => {
      this.#held.push(() => fetch(url, { ...init, signal: null }).then(resolve));
      void once(init.signal!, 'abort').then(() => reject(init.signal!.reason as Error));
    });
  };

  /** Resolves when the node has answered the held requests. */
  async deliver(holdsNext?: RegExp): Promise<void> {
    this.holds = holdsNext;
    for (const send of this.#held.splice(0)) await send();
  }
}
