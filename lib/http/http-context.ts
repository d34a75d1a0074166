import type Koa from 'koa';

import type { BodyBudget } from '../base/body-budget.ts';
import type { NodeApi } from '../node/node-api.ts';
import type { Logger } from '../env/observe/logger.ts';
import type { AccessGuard } from './access/access-guard.ts';
import type { CertificateGuard } from './access/certificate-guard.ts';
import type { Lingering } from './connection/lingering-close.ts';
import type { OpenStreams } from './connection/open-streams.ts';
import type { DataCalls } from './data/data-calls.ts';
import type { RequestTarget } from './request/request-target.ts';

/** What middleware leaves for those behind it. */
export interface HttpState {
  /** Set by admission, before any route runs. */
  target: RequestTarget;
  /** Also set there, for whoever lets a request wait: by then its token may be gone. */
  access: () => AccessGuard;
  /**
   * Set there where a proxy may read the request differently, and with it where the next one begins: its
   * answer is the last.
   */
  isAmbiguous?: true;
}

export type HttpContext = Koa.ParameterizedContext<HttpState>;
export type HttpMiddleware = Koa.Middleware<HttpState>;

/** What the application gives its routes and middleware. */
export interface RouteOptions extends Lingering {
  readonly node: NodeApi;
  readonly streams: OpenStreams;
  readonly logger: Logger;
  /** A client that takes nothing of an answer for so long is dropped. */
  readonly stallMs: number;
  /** The present one: there is another when the tokens change. */
  readonly access: () => AccessGuard;
  /** Undefined where clients are not asked for certificates. */
  readonly certificates: CertificateGuard | undefined;
  /** Shared with the connections that bring data calls themselves. */
  readonly calls: DataCalls;
  readonly requestBodies: BodyBudget;
  readonly bodyIdleMs: number;
}
