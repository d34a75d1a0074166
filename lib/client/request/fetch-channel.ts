import { RUNTIME_TIMERS } from '../time/timers.ts';
import type { Channel } from './channel.ts';
import { transportErrorOf } from './connection-failure.ts';

export type Fetch = (url: string, init: RequestInit) => Promise<Response>;

/** Returns a channel that sends through `ownFetch`, or else through the global `fetch`. */
export function fetchChannel(ownFetch: Fetch | undefined): Channel {
  const chosenFetch = ownFetch ?? globalFetch();
  return {
    timers: RUNTIME_TIMERS,
    async send(url, { method, target, headers = {}, body }, { signal }) {
      try {
        const response = await chosenFetch(url + target, {
          method,
          headers,
          body: (body as RequestInit['body']) ?? null,
          signal,
          redirect: 'manual',
        });
        return { status: response.status, headers: response.headers, body: bodyOf(response, url, signal) };
      } catch (error) {
        throw transportErrorOf(url, error);
      }
    },
  };
}

/**
 * Returns a function that behaves like the global `fetch` with `redirect: 'manual'`.
 *
 * In that mode, Node.js copies each request and its body. To avoid the copies, the function starts with
 * `redirect: 'error'` on Node.js. At the first redirect, it switches to `'manual'` and repeats the request.
 */
function globalFetch(): Fetch {
  const { navigator } = globalThis as { navigator?: { userAgent?: string } };
  let avoidsCopies = navigator?.userAgent?.startsWith('Node.js') === true;
  return async (url, init) => {
    if (avoidsCopies) {
      try {
        return await globalThis.fetch(url, { ...init, redirect: 'error', window: null });
      } catch (error) {
        if ((error as { cause?: Error } | undefined)?.cause?.message !== 'unexpected redirect') throw error;
        avoidsCopies = false;
      }
    }
    return globalThis.fetch(url, init);
  };
}

/**
 * Stops reading when the signal aborts. On Node.js 20, `fetch` itself ignores the signal once the request has
 * been garbage-collected.
 */
async function* bodyOf({ body }: Response, url: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  if (body === null) return;
  const reader = (body as ReadableStream<Uint8Array>).getReader();
  const cancel = (): void => void reader.cancel().catch(() => {});
  signal.addEventListener('abort', cancel);
  if (signal.aborted) cancel();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      signal.throwIfAborted();
      if (done) return;
      yield value;
    }
  } catch (error) {
    throw transportErrorOf(url, error, { hasArrived: true });
  }
}
