/**
 * Streams the progress of a long operation as JSON lines. The response head is sent with the first line, so a
 * failure before that line still gets its own HTTP status. With `progress=false` the last line is the only
 * one, so every failure does.
 */
import { ShiplogError } from '../../base/errors.ts';
import { type Position, formatPosition } from '../../protocol/position.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { HttpContext } from '../http-context.ts';
import type { Query } from '../request/query.ts';
import { breakOff } from './break-off.ts';
import { POSITION_HEADER } from './data-answer.ts';
import { ResponseWriter } from './response-writer.ts';
import { type StampedRequest, noteDoubt, stepStamp } from './step-stamp.ts';

export const NDJSON_TYPE = 'application/x-ndjson';

export const PROGRESS_PARAMETER = 'progress';

/** Returns false if the client wants only the outcome, and so the status of any failure. */
export function wantsProgress(query: Query): boolean {
  return query.flag(PROGRESS_PARAMETER, true);
}

/** The minimum time between two progress lines. */
export const PROGRESS_INTERVAL_MS = 1_000;

/** The fields of a progress line. `position` is that of the latest write. */
export type Progress = { readonly position: Position } & Readonly<Record<string, unknown>>;

export interface ProgressLinesOptions {
  readonly node: NodeApi;
  readonly request: StampedRequest & { readonly head: { readonly query: Query } };
  readonly clock: Clock;
  readonly stallMs: number;
}

export class ProgressLines {
  readonly #ctx: HttpContext;
  readonly #options: ProgressLinesOptions;
  readonly #writer: ResponseWriter;
  readonly #isWanted: boolean;
  #shownMs: number;
  #writing: Promise<unknown> | undefined;
  #timer: Timer | undefined;

  constructor(ctx: HttpContext, options: ProgressLinesOptions) {
    this.#ctx = ctx;
    this.#options = options;
    this.#writer = new ResponseWriter(ctx.res, options);
    this.#isWanted = wantsProgress(options.request.head.query);
    this.#shownMs = options.clock.monotonicMs();
  }

  get hasBegun(): boolean {
    return this.#ctx.respond === false;
  }

  /**
   * Reports progress to the client, in at most one line a second. Call this after each acknowledged batch.
   */
  show(progress: Progress): void {
    const { node, request, clock } = this.#options;
    noteDoubt(request, node.step);
    const nowMs = clock.monotonicMs();
    // Skip this line if the client has not read the previous one, or if it is too soon.
    if (this.#writing !== undefined || nowMs - this.#shownMs < PROGRESS_INTERVAL_MS) return;
    this.#shownMs = nowMs;
    void this.showAtOnce(progress);
  }

  /**
   * Reports progress at once, and then every second until the response ends. Use it for work that may go on
   * for long without a write. Resolves when the first line is sent.
   */
  async follow(progressOf: () => Progress): Promise<void> {
    const { node, request, clock } = this.#options;
    noteDoubt(request, node.step);
    this.#timer = clock.setTimer(PROGRESS_INTERVAL_MS, () => {
      if (!this.#ctx.res.destroyed) void this.follow(progressOf);
    });
    await this.showAtOnce(progressOf());
  }

  /** Sends a progress line, unless the client wants none or has not read the previous one. */
  async showAtOnce(progress: Progress): Promise<void> {
    if (!this.#isWanted || this.#writing !== undefined) return;
    this.#writing = this.#write({ type: 'progress', ...progress }).finally(() => {
      this.#writing = undefined;
    });
    await this.#writing;
  }

  async end(last: Progress): Promise<void> {
    this.#timer?.cancel();
    await this.#writing;
    await this.#write(last);
    this.#ctx.res.end();
  }

  /**
   * Sends a `failed` line, and breaks the response off.
   * @throws the error with the fields of `progress` instead, if it can still get its own status.
   */
  async fail(error: ShiplogError, progress: Progress): Promise<void> {
    this.#timer?.cancel();
    const { code, message, retryAfterS } = error;
    if (!this.hasBegun) {
      throw new ShiplogError(code, message, {
        cause: error,
        extra: { ...error.extra, ...progress, position: formatPosition(progress.position) },
        ...(retryAfterS !== undefined && { retryAfterS }),
      });
    }
    await this.#writing;
    await this.#write({ type: 'failed', ...progress, code, message });
    await breakOff(this.#ctx.res, this.#options.clock);
  }

  /**
   * The field `step` warns that a failover may lose the writes. A header can't, because the primary may lose its
   * replicas after the head is sent. A relayed line keeps the primary's warning.
   */
  #write(progress: Progress): Promise<unknown> {
    const { node, request } = this.#options;
    const position = formatPosition(progress.position);
    const document = { ...progress, position, step: progress['step'] ?? stepStamp(request, node.step) };
    if (!this.hasBegun) {
      // The header gives the position of the last write, which only the final line knows.
      if (progress['type'] !== 'progress') this.#ctx.set(POSITION_HEADER, position);
      this.#ctx.set('Content-Type', NDJSON_TYPE);
      this.#ctx.status = 200;
      this.#ctx.respond = false;
    }
    return this.#writer.write(Buffer.from(`${JSON.stringify(document)}\n`));
  }
}
