/** What each route needs, where a node has tokens: the one table. `open` is for whoever can connect. */
import type { Router } from '@koa/router';

import type { Scope } from '../../protocol/access-token.ts';
import { assert } from '../../base/errors.ts';

/** Routes are those of `RequestTarget`; GET stands for HEAD, too. */
export const ROUTE_SCOPES: Readonly<Record<string, Scope | 'open'>> = {
  'GET /': 'client-read',
  'GET /get/': 'client-read',
  'POST /mget': 'client-read',
  'GET /keys': 'client-read',
  'GET /watch': 'client-read',
  'GET /export': 'client-read',
  // The same rows as an export: a backup needs no more than to read.
  'GET /snapshot': 'client-read',

  // How the node is, and how its cluster: no key and no value.
  'GET /status': 'monitor',
  'GET /metrics': 'monitor',

  'POST /set/': 'client-write',
  'PUT /set/': 'client-write',
  'DELETE /del/': 'client-write',
  'POST /touch/': 'client-write',
  'POST /incr/': 'client-write',
  'POST /batch': 'client-write',
  'DELETE /keys': 'client-write',
  'POST /import': 'client-write',
  'GET /import': 'client-write',

  // Yes or no, for probes that can't bear a token.
  'GET /healthz': 'open',
  'GET /readyz': 'open',
  'GET /primary': 'open',
  'GET /replica': 'open',

  // The page that asks for a token.
  'GET /console/': 'open',

  'GET /wal': 'replication',
  'GET /peer/': 'replication',
  'POST /peer/': 'replication',
  'PUT /peer/': 'replication',
  'DELETE /peer/': 'replication',

  'POST /promote': 'admin',
  'POST /forget': 'admin',
  'POST /rejoin': 'admin',
};

/** Undefined where there is no such route. */
export function scopeOf(method: string, route: string): Scope | 'open' | undefined {
  const name = `${method === 'HEAD' ? 'GET' : method} ${route}`;
  return Object.hasOwn(ROUTE_SCOPES, name) ? ROUTE_SCOPES[name] : undefined;
}

/** A route that nobody thought of must not be open by oversight. */
export function assertScopes<State>(router: Router<State>): void {
  for (const { path, methods } of router.stack) {
    for (const method of methods) {
      assert(
        scopeOf(method, String(path)) !== undefined,
        `${method} ${String(path)} is not in the table of scopes`,
      );
    }
  }
}
