/** The routes that report status, health and metrics to people, monitors and load balancers. */
import type { Router } from '@koa/router';

import { ShiplogError } from '../../base/errors.ts';
import type { NodeRole, NodeStatus } from '../../protocol/status-document.ts';
import type { Verdict } from '../../node/node-api.ts';
import { limitedStatusOf } from '../access/limited-status.ts';
import type { HttpContext, HttpState, RouteOptions } from '../http-context.ts';
import { Query } from '../request/query.ts';
import { welcomePage } from '../answer/welcome-page.ts';

export function addStatusRoutes(router: Router<HttpState>, { node: { report } }: RouteOptions): void {
  router.get('/', (ctx: HttpContext) => showText(ctx, 200, welcomePage(report.status())));

  router.get('/status', async (ctx: HttpContext) => {
    const { grant } = ctx.state;
    const status = grant.isLimited
      ? limitedStatusOf(await report.freshStatus(), grant)
      : await fullStatus(ctx);
    ctx.set({ ...FRESH, 'Content-Type': 'application/json' });
    const shown = !grant.isLimited && mayReadKeys(ctx) ? status : { ...status, mayReadAllKeys: false };
    ctx.body = `${JSON.stringify(shown, null, 2)}\n`;
  });

  router.get('/livez', (ctx: HttpContext) => showText(ctx, 200, 'alive\n'));
  router.get('/healthz', (ctx: HttpContext) => showVerdict(ctx, report.health()));
  router.get('/readyz', (ctx: HttpContext) => showVerdict(ctx, readiness(ctx)));
  router.get('/primary', (ctx: HttpContext) => showVerdict(ctx, roleVerdict('primary', primaryHealth())));
  router.get('/replica', (ctx: HttpContext) => showVerdict(ctx, roleVerdict('replica', readiness(ctx))));

  router.get('/metrics', async (ctx: HttpContext) => {
    const { contentType, text } = await report.metricsText(mayReadKeys(ctx));
    ctx.set({ ...FRESH, 'Content-Type': contentType });
    ctx.body = text;
  });

  /** Counting scans all keys, so the status has their number only if the caller asks for it. */
  async function fullStatus(ctx: HttpContext): Promise<NodeStatus> {
    // Unlike other routes, `/status` ignores whatever else its query holds, and callers may rely on that.
    if (new URLSearchParams(ctx.state.target.search).get('count') !== 'true') return report.freshStatus();
    const [status, keyCount] = await Promise.all([report.freshStatus(), report.keyCount()]);
    return { ...status, keyCount };
  }

  /**
   * With an arbiter, a primary that is cut off acknowledges no write, and may have been replaced. It fails the
   * check, so that load balancers and clients turn to its successor.
   */
  function primaryHealth(): Verdict {
    const health = report.health();
    const { failover, doubt } = report.status();
    return health.ok && failover !== null && doubt === 'alone'
      ? { ok: false, reason: 'this primary is cut off, and another node may have taken over' }
      : health;
  }

  function readiness(ctx: HttpContext): Verdict {
    const { lagMsMax, mustBeInStep } = demandsOf(ctx);
    const verdict = report.readiness(lagMsMax);
    return verdict.ok && mustBeInStep && !report.status().inStep
      ? { ok: false, reason: 'this replica is not in step' }
      : verdict;
  }

  function roleVerdict(wanted: NodeRole, verdict: Verdict): Verdict {
    const { role } = report.status();
    return role === wanted ? verdict : { ok: false, reason: `this node is a ${role}` };
  }
}

export const FRESH = { 'Cache-Control': 'no-store', 'X-Content-Type-Options': 'nosniff' } as const;

function mayReadKeys({ state, req }: HttpContext): boolean {
  return state.access().hasScope(req.headers.authorization, 'client-read');
}

function showVerdict(ctx: HttpContext, { ok, reason }: Verdict): void {
  showText(ctx, ok ? 200 : 503, `${reason}\n`);
}

function showText(ctx: HttpContext, status: number, text: string): void {
  ctx.status = status;
  ctx.set({ ...FRESH, 'Content-Type': 'text/plain; charset=utf-8' });
  ctx.body = text;
}

/** Parses the query of a readiness probe. Without `max_lag`, the node's configured lag limit applies. */
function demandsOf(ctx: HttpContext): {
  readonly lagMsMax: number | undefined;
  readonly mustBeInStep: boolean;
} {
  const parameters = new Query(ctx.state.target.search.slice(1));
  for (const name of parameters.keys()) {
    if (name !== 'max_lag' && name !== 'step') {
      throw new ShiplogError(
        'unknown-parameter',
        `there is no parameter ${JSON.stringify(name.slice(0, 100))}, expected max_lag or step`,
      );
    }
  }
  return {
    lagMsMax: parameters.durationMs('max_lag'),
    mustBeInStep: parameters.has('step') && parameters.get('step') !== 'false',
  };
}
