import { ShiplogError } from '../../base/errors.ts';
import type { HttpContext } from '../http-context.ts';
import { methodsOf } from '../route.ts';

/** Refuses an unknown path (404) or a wrong method (405). */
export function refuseUnrouted(ctx: HttpContext): never {
  const { raw, declared } = ctx.state.target;
  const path = JSON.stringify(raw.replace(/\?[^]*/, '').slice(0, 100));
  if (declared.length === 0) {
    throw new ShiplogError('no-such-route', `there is nothing at ${path}; GET / lists what there is`);
  }
  const allowed = declared.flatMap(methodsOf).sort().join(', ');
  ctx.set('Allow', allowed);
  throw new ShiplogError(
    'method-not-allowed',
    `${ctx.method} is not possible at ${path}, expected ${allowed}`,
  );
}
