import { isShiplogError } from '../../../client/index.ts';

/**
 * An HTTP 4xx status from a proxy usually means that the gateway is misconfigured. These statuses are the
 * exceptions: a proxy may return them when the nodes are down or busy, or when a request is too large.
 */
const TRANSIENT_PROXY_STATUSES = new Set([404, 408, 413, 429]);

/**
 * Returns true if a request has failed because of the gateway's URLs, CA or token. Unlike a failover, this
 * kind of failure does not go away by itself.
 */
export function isMisconfiguration(error: unknown): boolean {
  if (!isShiplogError(error)) return false;
  if (error.code !== 'peer-protocol') {
    return error.code === 'bad-config' || error.status === 401 || error.status === 403;
  }
  const { status } = error.extra;
  return typeof status === 'number' && status >= 400 && status < 500 && !TRANSIENT_PROXY_STATUSES.has(status);
}
