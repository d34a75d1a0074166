import { ShiplogError } from '../../base/errors.ts';
import type { HttpMiddleware, RouteOptions } from '../http-context.ts';

/** Runs the route that admission has found, or refuses an unknown path (404) or a wrong method (405). */
export function dispatch(options: RouteOptions): HttpMiddleware {
  return (ctx) => {
    const { route, target } = ctx.state;
    if (route !== undefined) return route.handle(ctx, options);
    const path = JSON.stringify(target.raw.replace(/\?[^]*/, '').slice(0, 100));
    const allowed = options.routes.methodsAt(target.route).join(', ');
    if (allowed === '') {
      throw new ShiplogError('no-such-route', `there is nothing at ${path}; GET / lists what there is`);
    }
    ctx.set('Allow', allowed);
    throw new ShiplogError(
      'method-not-allowed',
      `${ctx.method} is not possible at ${path}, expected ${allowed}`,
    );
  };
}
