/** Notes the use of an admitted request's token, again and again while a watch or another stream lasts. */
import type { HttpContext, HttpMiddleware, RouteOptions } from '../http-context.ts';
import { setPauseTimer } from '../../env/time/ticks.ts';

const INTERVAL_MS = 5_000;
const NAME_LENGTH_MAX = 100;

export function tokenTracking({ clock }: RouteOptions): HttpMiddleware {
  return (ctx, next) => {
    const { use } = ctx.state.grant;
    if (use === undefined) return next();
    const { socket } = ctx.req;
    const address = socket.remoteAddress ?? null;
    const reader = logReaderOf(ctx);

    const end = (): void => {
      timer.cancel();
      if (reader !== undefined) use.logReaders.delete(reader);
    };
    const repeat = (): void => {
      // A pipelined response gets no `close` event if its connection breaks.
      if (socket.destroyed) return end();
      use.note(clock.monotonicMs(), address);
      timer = setPauseTimer(clock, INTERVAL_MS, repeat);
    };
    let timer = clock.setTimer(INTERVAL_MS, repeat);
    use.note(clock.monotonicMs(), address);
    if (reader !== undefined) use.logReaders.add(reader);
    ctx.res.once('close', end);
    return next();
  };
}

function logReaderOf({
  method,
  req,
  state: { target, route },
}: HttpContext): { readonly name: string } | undefined {
  if (method !== 'GET' || route?.streamsLog !== true) return undefined;
  const name = new URLSearchParams(target.search).get('name') ?? req.socket.remoteAddress ?? '';
  return { name: name.slice(0, NAME_LENGTH_MAX) };
}
