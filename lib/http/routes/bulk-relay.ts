/**
 * Relays a bulk request (an import, an undo or a range delete) between a replica's client and the primary.
 *
 * The replica always asks the primary for progress lines, and applies `progress=false` itself. So it knows how
 * far the bulk request came if the link breaks.
 */
import { ERROR_KINDS, ShiplogError, isErrorCode, isShiplogError, messageOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { LineSplitter } from '../../base/line-splitter.ts';
import { type Position, formatPosition, parsePosition } from '../../protocol/position.ts';
import { TransportError, type TransportResponse, readBody } from '../../env/network/transport.ts';
import { FORWARDED_FOR_HEADER, callerOf } from '../access/caller.ts';
import { STEP_HEADER } from '../answer/data-answer.ts';
import { PROGRESS_PARAMETER, type Progress, ProgressLines } from '../answer/progress-lines.ts';
import type { WaitingRequest } from '../data/data-request.ts';
import { relayedAnswer } from '../data/forwarded-write.ts';
import type { HttpContext, RouteOptions } from '../http-context.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import { show } from './koa-request.ts';

export interface BulkUpload {
  readonly chunks: AsyncIterable<Uint8Array>;
  /** Returns the fields that tell the client which part of the upload may have been written. */
  readonly uncertainty: (reported: Progress | undefined) => Readonly<Record<string, unknown>>;
}

/** These fields of a line `progress` or `done` have no place in the report of a failure. */
const NOT_IN_FAILURE = new Set(['type', 'phase', 'operationsRead', 'keysFound', 'samples', 'lastChanges']);

export class BulkRelay {
  readonly #ctx: HttpContext;
  readonly #request: WaitingRequest;
  readonly #primaryUrl: string;
  readonly #options: RouteOptions;
  readonly #progress: ProgressLines;
  readonly #signal: AbortSignal;
  /** This is the primary's latest progress line. */
  #reported: Progress | undefined;

  constructor(ctx: HttpContext, request: WaitingRequest, primaryUrl: string, options: RouteOptions) {
    this.#ctx = ctx;
    this.#request = request;
    this.#primaryUrl = primaryUrl;
    this.#options = options;
    this.#progress = new ProgressLines(ctx, { ...options, request });
    this.#signal = options.streams.open(ctx.res, { hasWrites: true });
  }

  /** Runs the bulk request on the primary, and answers the client. */
  async run(upload?: BulkUpload): Promise<void> {
    this.#signal.throwIfAborted();
    let last: Progress;
    try {
      const response = await this.#send(upload?.chunks);
      if (response.status >= 400) return await this.#relayWhole(response);
      last = await this.#relayProgress(response);
    } catch (error) {
      if (isShiplogError(error, 'no-primary')) throw error;
      return await this.#reportUnknown(error, upload);
    }
    const { type, code, message, ...fields } = last;
    if (type === 'done') return await this.#endWhenShown(last);
    const failure = new ShiplogError(isErrorCode(code) ? code : 'peer-protocol', String(message));
    await this.#progress.fail(failure, fields);
  }

  /** Relays a question about a bulk request, which writes nothing and has a short answer. */
  async ask(): Promise<void> {
    try {
      await this.#relayWhole(await this.#forward());
    } catch (error) {
      throw error instanceof TransportError ? this.#unreachable(error) : error;
    }
  }

  /** @throws ShiplogError `no-primary` if the bulk request certainly has not begun. */
  async #send(body: BulkUpload['chunks'] | undefined): Promise<TransportResponse> {
    const response = await this.#forward(body).catch((error: unknown) => {
      throw error instanceof TransportError && !error.mayHaveArrived ? this.#unreachable(error) : error;
    });
    if (response.status !== ERROR_KINDS['other-cluster'].status) return response;
    throw this.#unreachable(new Error('a node of another cluster answers there'));
  }

  #forward(body?: BulkUpload['chunks']): Promise<TransportResponse> {
    const { method, route, query, forwardedHeaders } = this.#request.head;
    const parameters = new URLSearchParams([...query].filter(([name]) => name !== PROGRESS_PARAMETER));
    const { forwardedFor, client } = callerOf(this.#ctx);
    const senders = [forwardedFor, client].filter(Boolean);
    return this.#options.node.routing.forwardBulkRequest(this.#primaryUrl, {
      method,
      target: `${route}?${parameters.toString()}`,
      headers: { ...forwardedHeaders, [FORWARDED_FOR_HEADER]: senders.join(', ') },
      signal: this.#signal,
      ...(body !== undefined && { body }),
    });
  }

  #unreachable(cause: Error): ShiplogError {
    const message = `the primary ${this.#primaryUrl} can't be reached (${cause.message}); try again, or run shiplog status`;
    return new ShiplogError('no-primary', message, { cause });
  }

  async #relayWhole(response: TransportResponse): Promise<void> {
    const body = await readBody(response.body, LIMITS.controlPayloadBytesMax);
    show(this.#ctx, relayedAnswer({ ...response, body }, this.#options.node.reads.visiblePosition()));
  }

  /** Passes the progress lines on, and returns the line that gives the outcome. */
  async #relayProgress({ status, body }: TransportResponse): Promise<Progress> {
    if (status !== 200) throw new Error(`the status is ${status}, expected 200`);
    const splitter = new LineSplitter({ lineBytesMax: LIMITS.importLineBytesMax });
    for await (const chunk of body) {
      for (const bytes of splitter.lines(chunk)) {
        const line = parseLine(bytes);
        const { type, step } = line;
        if (typeof step === 'string' && !this.#progress.hasBegun) this.#ctx.set(STEP_HEADER, step);
        if (type === 'done' || type === 'failed') return line;
        this.#reported = line;
        await this.#progress.showAtOnce(line);
      }
    }
    throw new Error('the answer ended too early');
  }

  async #reportUnknown(cause: unknown, upload: BulkUpload | undefined): Promise<void> {
    const message =
      `the request was sent to ${this.#primaryUrl}, but its outcome did not come: ${messageOf(cause)}; ` +
      'more may have been written than is reported here';
    await this.#breakOff(new ShiplogError('outcome-unknown', message, { cause }), {
      position: this.#options.node.reads.visiblePosition(),
      ...this.#reported,
      ...upload?.uncertainty(this.#reported),
    });
  }

  /** Delays the last line until the client can read the bulk request's writes from this replica. */
  async #endWhenShown(done: Progress): Promise<void> {
    try {
      if (done['isDryRun'] !== true) await this.#untilShown(done.position);
    } catch (cause) {
      const finished = `the primary finished at ${formatPosition(done.position)}`;
      const error = isShiplogError(cause, 'position-lost')
        ? new ShiplogError('position-lost', `${finished}, but a failover has lost that position since`)
        : new ShiplogError('not-shown-yet', `${finished}, but this replica does not show that yet`, {
            cause,
          });
      return await this.#breakOff(error, done);
    }
    await this.#progress.end(done);
  }

  /**
   * A large bulk request can leave this replica far behind, so the wait goes on for as long as the replica
   * advances.
   */
  async #untilShown(position: Position): Promise<void> {
    const { reads } = this.#options.node;
    for (;;) {
      const { lsn } = reads.visiblePosition();
      try {
        return await reads.waitFor(position, LIMITS.forwardTimeoutMs, this.#signal);
      } catch (error) {
        if (!isShiplogError(error, 'position-not-reached') || reads.visiblePosition().lsn <= lsn) throw error;
      }
    }
  }

  async #breakOff(error: ShiplogError, line: Progress): Promise<void> {
    if (this.#ctx.res.destroyed) throw new ClientGoneError();
    const fields = Object.entries(line).filter(([name]) => !NOT_IN_FAILURE.has(name));
    await this.#progress.fail(error, { ...Object.fromEntries(fields), position: line.position });
  }
}

function parseLine(bytes: Buffer): Progress {
  const line = JSON.parse(bytes.toString()) as Readonly<Record<string, unknown>> | null;
  const position = parsePosition(String(line?.['position']));
  if (position === undefined) throw new Error('a line of the answer has no position');
  return { ...line, position };
}
