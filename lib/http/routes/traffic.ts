/** `GET /traffic` tells who calls this node, with which keys, and which calls were slow. */
import type { Router } from '@koa/router';

import type { TrafficDocument } from '../../protocol/traffic-document.ts';
import type { HttpContext, HttpState, RouteOptions } from '../http-context.ts';
import { FRESH } from './status.ts';

export function addTrafficRoute(
  router: Router<HttpState>,
  { accounting: { meter, slowCalls }, access, clock }: RouteOptions,
): void {
  router.get('/traffic', (ctx: HttpContext) => {
    const traffic: TrafficDocument = {
      ...meter.recent(),
      slowCallMs: slowCalls.thresholdMs,
      slowCalls: slowCalls.latest,
      tokens: access().describeUse(clock.monotonicMs()),
    };
    ctx.set({ ...FRESH, 'Content-Type': 'application/json' });
    ctx.body = `${JSON.stringify(traffic)}\n`;
  });
}
