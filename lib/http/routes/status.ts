/** The routes that report status, health and metrics to people, monitors and load balancers. */
import { ShiplogError } from '../../base/errors.ts';
import type { Scope } from '../../protocol/access-token.ts';
import type { NodeRole, NodeStatus, LimitedStatus } from '../../protocol/status-document.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { Verdict } from '../../node/node-report.ts';
import { noKeys } from '../access/prefix-rules.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../http-context.ts';
import { Query } from '../request/query.ts';
import { welcomePage } from '../answer/welcome-page.ts';
import type { Grant } from '../access/grant.ts';

type Report = NodeApi['report'];

const READINESS_PARAMETERS = ['max_lag', 'step'];

export const STATUS_ROUTES: readonly KoaRoute[] = [
  { methods: ['GET'], path: '/', scope: 'client-read', prefixRule: noKeys, handle: showWelcome },
  // These two reveal no keys or values to a monitor. Only the status has a form for a limited token.
  {
    methods: ['GET'],
    path: '/status',
    scope: 'monitor',
    prefixRule: noKeys,
    query: ['count'],
    handle: showStatus,
  },
  { methods: ['GET'], path: '/metrics', scope: 'monitor', handle: showMetrics },
  healthCheck('/livez', () => ({ ok: true, reason: 'alive' })),
  healthCheck('/healthz', (report) => report.health()),
  healthCheck('/readyz', readiness, READINESS_PARAMETERS),
  healthCheck('/primary', (report) => roleVerdict(report, 'primary', primaryHealth(report))),
  healthCheck(
    '/replica',
    (report, ctx) => roleVerdict(report, 'replica', readiness(report, ctx)),
    READINESS_PARAMETERS,
  ),
];

function showWelcome(ctx: HttpContext, { node }: RouteOptions): void {
  showText(ctx, 200, welcomePage(node.report.status()));
}

async function showStatus(ctx: HttpContext, { node }: RouteOptions): Promise<void> {
  const { report } = node;
  const { grant } = ctx.state;
  const status = grant.isLimited
    ? limitedStatusOf(await report.freshStatus(), grant)
    : await fullStatus(report, ctx);
  ctx.set({ ...FRESH, 'Content-Type': 'application/json' });
  const namesKeys = !grant.isLimited && hasScope(ctx, 'admin') && status.table.verdict === 'damaged';
  const damagedKeys = namesKeys ? node.admin.damagedKeys() : [];
  const shown = {
    ...status,
    ...(damagedKeys.length > 0 && { table: { ...status.table, damagedKeys } }),
    ...((grant.isLimited || !hasScope(ctx, 'client-read')) && { mayReadAllKeys: false }),
    ...(!hasScope(ctx, 'client-write') && { mayWrite: false }),
  };
  ctx.body = `${JSON.stringify(shown, null, 2)}\n`;
}

async function showMetrics(ctx: HttpContext, { node: { report } }: RouteOptions): Promise<void> {
  const { contentType, text } = await report.metricsText(hasScope(ctx, 'client-read'));
  ctx.set({ ...FRESH, 'Content-Type': contentType });
  ctx.body = text;
}

/** Counting scans all keys, so the status has their number only if the caller asks for it. */
async function fullStatus(report: Report, ctx: HttpContext): Promise<NodeStatus> {
  // Unlike other routes, `/status` ignores whatever else its query holds, and callers may rely on that.
  if (new URLSearchParams(ctx.state.target.search).get('count') !== 'true') return report.freshStatus();
  const [status, keyCount] = await Promise.all([report.freshStatus(), report.keyCount()]);
  return { ...status, ...keyCount };
}

/** A health check needs no token, because its caller may be unable to send one. It answers only yes or no. */
function healthCheck(
  path: string,
  judge: (report: Report, ctx: HttpContext) => Verdict,
  query: readonly string[] = [],
): KoaRoute {
  const handle: KoaRoute['handle'] = (ctx, { node }) => {
    const { ok, reason } = judge(node.report, ctx);
    showText(ctx, ok ? 200 : 503, `${reason}\n`);
  };
  return { methods: ['GET'], path, scope: 'open', query, isHealthCheck: true, handle };
}

/**
 * With an arbiter, a primary that is cut off acknowledges no write, and may have been replaced. It fails the
 * check, so that load balancers and clients turn to its successor.
 */
function primaryHealth(report: Report): Verdict {
  const health = report.health();
  const { failover, doubt } = report.status();
  return health.ok && failover !== null && doubt === 'alone'
    ? { ok: false, reason: 'this primary is cut off, and another node may have taken over' }
    : health;
}

function readiness(report: Report, ctx: HttpContext): Verdict {
  const { lagMsMax, mustBeInStep } = demandsOf(ctx);
  const verdict = report.readiness(lagMsMax);
  if (!verdict.ok || !mustBeInStep) return verdict;
  const { inStep, readReplica, upstream } = report.status();
  // A read replica is never in step. It serves current reads for as long as it replicates.
  const isCurrent = readReplica === true ? upstream?.connected === true : inStep;
  return isCurrent ? verdict : { ok: false, reason: 'this replica is not in step' };
}

function roleVerdict(report: Report, wanted: NodeRole, verdict: Verdict): Verdict {
  const { role } = report.status();
  return role === wanted ? verdict : { ok: false, reason: `this node is a ${role}` };
}

export const FRESH = { 'Cache-Control': 'no-store', 'X-Content-Type-Options': 'nosniff' } as const;

function hasScope({ state, req }: HttpContext, scope: Scope): boolean {
  return state.access().hasScope(req.headers.authorization, scope);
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
    if (!READINESS_PARAMETERS.includes(name)) {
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

/**
 * Returns what a limited token may see of a node's status. The fields are copied one by one, so that a new
 * field stays hidden until it is added here.
 */
function limitedStatusOf(status: NodeStatus, { name, prefixes = [], quotaName }: Grant): LimitedStatus {
  return {
    name: status.name,
    nodeId: status.nodeId,
    version: status.version,
    role: status.role,
    readReplica: status.readReplica,
    state: status.state,
    url: status.url,
    dataDirectory: status.dataDirectory,
    clusterId: status.clusterId,
    epoch: status.epoch,
    history: status.history,
    positions: status.positions,
    inStep: status.inStep,
    doubt: status.doubt,
    mayBeDeposed: status.mayBeDeposed,
    readDefault: status.readDefault,
    readBound: status.readBound,
    uptimeMs: status.uptimeMs,
    timeMs: status.timeMs,
    upstream: status.upstream,
    members: status.members,
    followers: status.followers,
    promise: status.promise,
    fence: status.fence,
    failover: status.failover,
    formats: status.formats,
    table: status.table,
    quotas: status.quotas.filter((quota) => quota.name === quotaName),
    tasks: [],
    salvage: [],
    token: { name: name ?? null, prefixes },
  };
}
