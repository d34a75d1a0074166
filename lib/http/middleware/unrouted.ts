import type { RouterContext } from '@koa/router';

import { ShiplogError } from '../../base/errors.ts';
import type { HttpContext } from '../http-context.ts';

/** Runs after the router, and refuses requests for an unknown route (404) or with a wrong method (405). */
export function unrouted(ctx: HttpContext): never {
  const matched = (ctx as unknown as Partial<RouterContext>).matched ?? [];
  const path = JSON.stringify(ctx.state.target.raw.replace(/\?[^]*/, '').slice(0, 100));
  if (matched.length === 0) {
    throw new ShiplogError('no-such-route', `there is nothing at ${path}; GET / lists what there is`);
  }
  const allowed = [...new Set(matched.flatMap((layer) => layer.methods))].toSorted().join(', ');
  ctx.set('Allow', allowed);
  throw new ShiplogError(
    'method-not-allowed',
    `${ctx.method} is not possible at ${path}, expected ${allowed}`,
  );
}
