import { isShiplogError } from '../../../client/index.ts';

/** The 4xx statuses with which a proxy may report that the nodes are down or busy, or a request too large. */
const TRANSIENT_PROXY_STATUSES = new Set([404, 408, 413, 429]);

/** Returns whether the gateway's URLs, CA or token caused the error, so that waiting won't help. */
export function isMisconfiguration(error: unknown): boolean {
  if (!isShiplogError(error)) return false;
  if (error.code !== 'peer-protocol') {
    return error.code === 'bad-config' || error.status === 401 || error.status === 403;
  }
  const { status } = error.extra;
  return typeof status === 'number' && status >= 400 && status < 500 && !TRANSIENT_PROXY_STATUSES.has(status);
}
