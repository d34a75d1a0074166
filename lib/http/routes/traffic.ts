/** `GET /traffic` tells who calls this node, with which keys, and which calls were slow. */
import type { TrafficDocument } from '../../protocol/traffic-document.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../http-context.ts';
import { FRESH } from './status.ts';

/** The traffic names keys of any prefix, so neither a monitor nor a limited token may see it. */
export const TRAFFIC: KoaRoute = {
  methods: ['GET'],
  path: '/traffic',
  scope: 'client-read',
  isUnmetered: true,
  handle,
};

function handle(ctx: HttpContext, { accounting: { meter, slowCalls }, access, clock }: RouteOptions): void {
  const traffic: TrafficDocument = {
    ...meter.recent(),
    slowCallMs: slowCalls.thresholdMs,
    slowCalls: slowCalls.latest,
    tokens: access().describeUse(clock.monotonicMs()),
  };
  ctx.set({ ...FRESH, 'Content-Type': 'application/json' });
  ctx.body = `${JSON.stringify(traffic)}\n`;
}
