import type { LogFields } from '../../env/observe/logger.ts';
import type { HttpContext } from '../http-context.ts';

/** Returns the log fields that say who has sent a request: the name of its token, and its address. */
export function callerOf({ req, state: { grant } }: HttpContext): LogFields {
  return { token: grant.name, client: req.socket.remoteAddress };
}
