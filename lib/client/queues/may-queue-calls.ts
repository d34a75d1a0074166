/**
 * Returns whether one call of the client may wait for another call to finish.
 *
 * That is unsafe on Cloudflare Workers, where all incoming requests share one client. The runtime drops the
 * pending work of a request once the request is answered, so a call may never finish. The runtime limits the
 * connections of each request by itself.
 */
export function mayQueueCalls(): boolean {
  const { navigator } = globalThis as { navigator?: { userAgent?: string } };
  return navigator?.userAgent !== 'Cloudflare-Workers';
}
