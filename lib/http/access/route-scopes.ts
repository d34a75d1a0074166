/** Defines which scope each route needs when the node uses access tokens. An `open` route needs no token. */
import type { Router } from '@koa/router';

import type { Scope } from '../../protocol/access-token.ts';
import { assert } from '../../base/errors.ts';

/** Maps each method and route to the token scope that it needs. An entry for GET also covers HEAD. */
export const ROUTE_SCOPES: Readonly<Record<string, Scope | 'open'>> = {
  'GET /': 'client-read',
  'GET /get/': 'client-read',
  'POST /mget': 'client-read',
  'GET /keys': 'client-read',
  'GET /usage': 'client-read',
  'GET /queues': 'client-read',
  'GET /watch': 'client-read',
  'GET /export': 'client-read',
  'GET /history/': 'client-read',
  'GET /collection/': 'client-read',
  // Backups download a snapshot. Read access is enough, because a snapshot has the same rows as `/export`.
  'GET /snapshot': 'client-read',
  // The traffic names keys, so a monitor may not see it.
  'GET /traffic': 'client-read',
  // Any gateway may ask. The route grants cache leases only to a token that may write.
  'POST /borrow': 'client-read',
  // A gateway that only reads reports too. A report names a prefix of keys, so a monitor may not see it.
  'POST /gateways': 'client-read',
  'GET /gateways': 'client-read',

  // These routes describe the node and its cluster, and reveal no keys or values to a monitor.
  'GET /status': 'monitor',
  'GET /metrics': 'monitor',

  'POST /set/': 'client-write',
  'PUT /set/': 'client-write',
  'DELETE /del/': 'client-write',
  'POST /touch/': 'client-write',
  'POST /incr/': 'client-write',
  'POST /batch': 'client-write',
  'POST /redis': 'client-write',
  'DELETE /keys': 'client-write',
  'POST /import': 'client-write',
  'GET /import': 'client-write',
  'POST /undo': 'client-write',

  // The health checks need no token, because their callers may be unable to send one. A health check answers
  // only yes or no.
  'GET /livez': 'open',
  'GET /healthz': 'open',
  'GET /readyz': 'open',
  'GET /primary': 'open',
  'GET /replica': 'open',

  // The web console's files need no token, because the console is the page where the user enters one.
  'GET /console/': 'open',
  // The description of the calls is public, and code generators fetch it without a token.
  'GET /openapi.json': 'open',

  'GET /wal': 'replication',
  'GET /peer/': 'replication',
  'POST /peer/': 'replication',
  'PUT /peer/': 'replication',
  'DELETE /peer/': 'replication',

  'POST /promote': 'admin',
  'POST /forget': 'admin',
  'POST /rejoin': 'admin',
  'POST /admin/failover/pause': 'admin',
  'POST /admin/failover/resume': 'admin',
  'POST /admin/upgrade/finish': 'admin',
};

/** Returns the scope that a route needs, or undefined if there is no such route. */
export function scopeOf(method: string, route: string): Scope | 'open' | undefined {
  const name = routeNameOf(method, route);
  return Object.hasOwn(ROUTE_SCOPES, name) ? ROUTE_SCOPES[name] : undefined;
}

/** Returns the name under which the tables of scopes and of prefix rules list a route. */
export function routeNameOf(method: string, route: string): string {
  return `${method === 'HEAD' ? 'GET' : method} ${route}`;
}

/** Asserts that every route is in the table, so that a new route cannot be open by accident. */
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
