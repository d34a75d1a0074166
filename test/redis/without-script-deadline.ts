/** A gateway that preloads this module gives a script more time than a test may take. */
import { GATEWAY_LIMITS } from '../../lib/redis/gateway/limits.ts';

for (const limits of [GATEWAY_LIMITS.script, GATEWAY_LIMITS.longScript]) {
  Object.assign(limits, { msMax: 600_000 });
}
