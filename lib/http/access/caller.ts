import type { LogFields } from '../../env/observe/logger.ts';
import type { HttpContext } from '../http-context.ts';

/** A proxy, or a replica that forwards a bulk request, names its own client in this header. */
export const FORWARDED_FOR_HEADER = 'x-forwarded-for';
const FORWARDED_FOR_LENGTH_MAX = 200;

/** Returns the log fields that say who has sent a request. Any sender can make up `forwardedFor`. */
export function callerOf({ req, state: { grant } }: HttpContext): LogFields {
  const forwardedFor = req.headers[FORWARDED_FOR_HEADER]?.toString().slice(-FORWARDED_FOR_LENGTH_MAX);
  return { token: grant.name, client: req.socket.remoteAddress, forwardedFor };
}
