/**
 * Shows a failure to a client that has already got the status 200. The response lacks its last chunk, so `curl -f`
 * and other HTTP clients report an error.
 */
import type { ServerResponse } from 'node:http';

import type { Clock } from '../../env/time/clock.ts';

/**
 * Browsers, proxies and Node.js drop unread data when a connection breaks. So the client gets this long to read the
 * line with the cause. Shiplog's own clients then close the connection themselves.
 */
const GRACE_MS = 250;

/** Call this after the line that names the cause. Resolves when the connection has closed. */
export function breakOff(res: ServerResponse, clock: Clock): Promise<void> {
  if (res.destroyed) return Promise.resolve();
  // A client that is blocked in its upload would not read that line.
  res.req.resume();
  const timer = clock.setTimer(GRACE_MS, () => res.destroy());
  return new Promise((resolve) => {
    res.once('close', () => {
      timer.cancel();
      resolve();
    });
  });
}
