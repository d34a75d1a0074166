/**
 * `GET /history/KEY` lists the writes of a key, newest first. The format of its response is in
 * protocol/history-document.ts.
 */
import { publicErrorOf, unexpectedText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { HistoryEntry, HistoryLine } from '../../protocol/history-document.ts';
import { textOf } from '../../protocol/operation-codec.ts';
import { type Position, formatPosition } from '../../protocol/position.ts';
import { loggedMessage } from '../../env/observe/logged-key.ts';
import { keyInPath } from '../access/prefix-rules.ts';
import { binaryValue } from '../answer/binary-value.ts';
import { breakOff } from '../answer/break-off.ts';
import { DATA_HEADERS, POSITION_HEADER } from '../answer/data-answer.ts';
import {
  NDJSON_TYPE,
  PROGRESS_INTERVAL_MS,
  PROGRESS_PARAMETER,
  wantsProgress,
} from '../answer/progress-lines.ts';
import { ResponseWriter } from '../answer/response-writer.ts';
import { untilEverywhere, untilPrefixShown } from '../data/until-shown.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../http-context.ts';
import { decodeKey } from '../request/key.ts';
import { momentIn } from '../request/moment.ts';
import type { Query } from '../request/query.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import { stampedRequestOf } from './koa-request.ts';
import { BYTES_PARAMETER, READ_PARAMETERS, acceptsBase64 } from '../request/parameters.ts';

export const HISTORY: KoaRoute = {
  methods: ['GET'],
  path: '/history/',
  usesKeys: true,
  scope: 'client-read',
  prefixRule: keyInPath,
  query: [...READ_PARAMETERS, 'limit', 'until', BYTES_PARAMETER, PROGRESS_PARAMETER],
  input: { body: 'ignored', selectors: [] },
  handle,
};

async function handle(ctx: HttpContext, options: RouteOptions): Promise<void> {
  const { node, streams, logger } = options;
  ctx.set(DATA_HEADERS);
  const request = stampedRequestOf(ctx, node);
  const { query, parameters } = request.head;
  const rawKey = Buffer.from(ctx.state.target.rawKey ?? '', 'latin1');
  const key = textOf(decodeKey({ bytes: rawKey, start: 0, end: rawKey.length }));
  const asked = { key, limit: limitIn(query), until: momentIn(query, 'until') };
  const hasBase64 = acceptsBase64(query);
  const hasProgress = wantsProgress(query);
  await untilPrefixShown(request, node, key, parameters);
  const position = node.reads.visiblePosition();
  await untilEverywhere(request, node, position.lsn, key);
  ctx.set(POSITION_HEADER, formatPosition(position));
  if (ctx.method === 'HEAD') {
    ctx.set('Content-Type', NDJSON_TYPE);
    ctx.status = 200;
    return;
  }

  const signal = streams.open(ctx.res);
  const lines = new HistoryLines(ctx, options);
  const onEntry = async (entry: HistoryEntry): Promise<void> => {
    if ('base64' in entry && !hasBase64) throw binaryValue(key);
    await lines.write(entry);
  };
  try {
    const done = await node.past.history(
      { ...asked, signal },
      { onEntry, onProgress: hasProgress ? (reached) => lines.showProgress(reached) : () => {} },
    );
    await lines.write({ type: 'done', ...done });
  } catch (error) {
    if (ctx.res.destroyed) throw new ClientGoneError();
    if (!lines.hasBegun) throw error;
    logger.warn('the history of a key broke off', { error: loggedMessage(error) });
    const { code, message } = publicErrorOf(error);
    await lines.write({ type: 'failed', code, message });
    return breakOff(ctx.res, options.clock);
  }
  ctx.res.end();
}

function limitIn(query: Query): number {
  const expected = `a number from 1 to ${LIMITS.historyWritesMax}`;
  const limit = Number(query.matching('limit', /^[1-9]\d*$/, expected) ?? LIMITS.historyWrites);
  if (limit > LIMITS.historyWritesMax) throw unexpectedText('limit', query.get('limit')!, expected);
  return limit;
}

/** Writes the lines in order. The head leaves with the first, so an earlier failure keeps its status. */
class HistoryLines {
  readonly #ctx: HttpContext;
  readonly #clock: RouteOptions['clock'];
  readonly #writer: ResponseWriter;
  #writing: Promise<unknown> = Promise.resolve();
  #writtenMs: number;

  constructor(ctx: HttpContext, options: RouteOptions) {
    this.#ctx = ctx;
    this.#clock = options.clock;
    this.#writer = new ResponseWriter(ctx.res, options);
    this.#writtenMs = options.clock.monotonicMs();
  }

  get hasBegun(): boolean {
    return this.#ctx.respond === false;
  }

  showProgress(position: Position): void {
    if (this.#clock.monotonicMs() - this.#writtenMs < PROGRESS_INTERVAL_MS) return;
    void this.write({ type: 'progress', position: formatPosition(position) });
  }

  async write(line: HistoryLine): Promise<void> {
    if (!this.hasBegun) {
      this.#ctx.set('Content-Type', NDJSON_TYPE);
      this.#ctx.status = 200;
      this.#ctx.respond = false;
    }
    this.#writtenMs = this.#clock.monotonicMs();
    this.#writing = this.#writing.then(() => this.#writer.write(Buffer.from(`${JSON.stringify(line)}\n`)));
    await this.#writing;
  }
}
