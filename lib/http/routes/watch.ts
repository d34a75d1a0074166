/** `GET /watch` sends changes of keys, as a stream or as a long poll. */
import type { ServerResponse } from 'node:http';

import { ShiplogError } from '../../base/errors.ts';
import { KIB, LIMITS } from '../../base/limits.ts';
import { WatchCurrency } from '../data/watch-currency.ts';
import type { Watch } from '../../services/watch/watch-api.ts';
import type { WatchEvent } from '../../services/watch/watcher.ts';
import { watchedKeys } from '../access/prefix-rules.ts';
import { binaryValue } from '../answer/binary-value.ts';
import { breakOff } from '../answer/break-off.ts';
import { NDJSON_TYPE } from '../answer/progress-lines.ts';
import { DATA_HEADERS } from '../answer/data-answer.ts';
import { logIfInternal, problemOf } from '../answer/problem.ts';
import { ResponseWriter, UNBUFFERED } from '../answer/response-writer.ts';
import { type WatchFormat, watchFormatOf, watchLine } from '../answer/watch-lines.ts';
import { untilPrefixShown } from '../data/until-shown.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../http-context.ts';
import { WATCH_PARAMETERS, type WatchParameters, watchParametersOf } from '../request/watch-parameters.ts';
import { stampedRequestOf } from './koa-request.ts';

/** A larger piece of a response must fit in the budget that all watches share. */
const OWN_BYTES = 16 * KIB;

export const WATCH: KoaRoute = {
  methods: ['GET'],
  path: '/watch',
  usesKeys: true,
  sendsEvents: true,
  endsAtHalfClose: () => true,
  scope: 'client-read',
  prefixRule: watchedKeys,
  query: WATCH_PARAMETERS,
  input: { body: 'ignored', selectors: ['prefix', 'key', 'after'] },
  handle,
};

async function handle(ctx: HttpContext, options: RouteOptions): Promise<void> {
  const { node, streams } = options;
  const { req, res } = ctx;
  ctx.set(DATA_HEADERS);
  const asked = watchParametersOf(ctx.state.target.search.slice(1), req.headers);
  const request = stampedRequestOf(ctx, node);
  const currency = new WatchCurrency(node.current, asked.freshness);
  const opening = asked.start === 'initial' ? asked.freshness : { ...asked.freshness, ...currency.opening };
  await untilPrefixShown(request, node, '', opening);
  request.isVerified ||= opening.level === 'step';
  const watch = await node.watches.open(asked, streams.open(res));
  const format = watchFormatOf(req.headers.accept);
  const hasArbiter = node.report.status().failover !== null;
  const heartbeatMs = hasArbiter ? LIMITS.watchHeartbeatWithArbiterMs : LIMITS.watchHeartbeatMs;
  if (hasArbiter) ctx.set('Shiplog-Heartbeat', String(heartbeatMs / 1_000));
  ctx.respond = false;
  res.writeHead(200, { 'Content-Type': format.contentType, ...UNBUFFERED });
  if (ctx.method !== 'HEAD') {
    const answer = new WatchAnswer(res, { ...options, asked, format, heartbeatMs, currency });
    await answer.send(watch);
    // For an EventSource, the end of a stream is only the cue to reconnect.
    if (answer.hasFailed && format.contentType === NDJSON_TYPE) return breakOff(res, options.clock);
  }
  res.end();
}

interface WatchAnswerOptions extends RouteOptions {
  readonly asked: WatchParameters;
  readonly format: WatchFormat;
  readonly heartbeatMs: number;
  readonly currency: WatchCurrency;
}

class WatchAnswer {
  hasFailed = false;
  readonly #res: ServerResponse;
  readonly #options: WatchAnswerOptions;
  readonly #writer: ResponseWriter;
  #changeCount = 0;
  /** A long poll's `wait` counts from here: the first line, or the last change. */
  #activeMs: number | undefined;
  #isOver = false;

  constructor(res: ServerResponse, options: WatchAnswerOptions) {
    this.#res = res;
    this.#options = options;
    this.#writer = new ResponseWriter(res, options);
  }

  async send(watch: Watch): Promise<void> {
    const { format, logger, heartbeatMs, currency } = this.#options;
    try {
      // `then` keeps the events out of a variable, which would hold their batches while a slow client reads.
      while (!this.#isOver) {
        const timeoutMs = Math.min(heartbeatMs, this.#quietLeftMs, currency.check());
        await watch.next(timeoutMs).then((events) => this.#write(events));
      }
    } catch (error) {
      if (this.#res.destroyed) return;
      this.hasFailed = true;
      logIfInternal(logger, { method: 'GET', route: '/watch' }, error);
      await this.#writer.write(Buffer.from(format.problem(problemOf(error).body)));
    }
  }

  get #quietLeftMs(): number {
    const { asked, clock } = this.#options;
    return this.#activeMs === undefined
      ? Number.POSITIVE_INFINITY
      : this.#activeMs + asked.quietMs - clock.monotonicMs();
  }

  /**
   * Writes events to the response. Returns a promise if the client has to read before more may be written.
   */
  #write(events: readonly WatchEvent[]): Promise<unknown> | undefined {
    const { watchPieces } = this.#options;
    // Check before building the text, or thousands of watchers of one large value would each build a copy.
    const valueBytes = events.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
    if (valueBytes > OWN_BYTES && watchPieces.usedBytes + valueBytes > LIMITS.watchPiecesBytesMax) {
      throw overloaded();
    }
    const text = this.#textOf(events);
    if (this.#res.writableLength + text.length <= OWN_BYTES) return void this.#res.write(text);
    const bytes = Buffer.from(text);
    const sharedBytes = bytes.length > OWN_BYTES ? bytes.length : 0;
    if (!watchPieces.take(sharedBytes)) throw overloaded();
    return this.#writer.write(bytes).finally(() => watchPieces.take(-sharedBytes));
  }

  /**
   * Formats events for the response, and sets `#isOver` if a long poll should end. A poll ends only on an
   * event that carries a log position, because the client starts its next poll from that position.
   */
  #textOf(events: readonly WatchEvent[]): string {
    const { asked, format, node, clock, currency } = this.#options;
    const hasChanges = events[0]!.key !== undefined;
    const isQuiet = !hasChanges && this.#quietLeftMs <= 0;
    if (hasChanges || this.#activeMs === undefined) this.#activeMs = clock.monotonicMs();
    // A change keeps its warning even on a node that keeps up, because a failover could still discard it.
    const doubt = !hasChanges && currency.isKeepingUp ? undefined : node.step.doubt;
    let text = '';
    for (const event of events) {
      if (event.isBinary && !asked.hasBase64) {
        // The error follows the earlier lines, so that the client can continue right before this change.
        this.#isOver = true;
        this.hasFailed = true;
        return text + format.problem(problemOf(binaryValue(event.key!)).body);
      }
      text += watchLine(format, event, event.isCaughtUp ? undefined : doubt);
      if (hasChanges) this.#changeCount += 1;
      this.#isOver = event.position !== undefined && (isQuiet || this.#changeCount >= asked.limit);
      if (this.#isOver) break;
    }
    return text;
  }
}

function overloaded(): ShiplogError {
  return new ShiplogError(
    'overloaded',
    'too many large values wait for watchers: continue after the last position in a moment',
  );
}
