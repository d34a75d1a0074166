/**
 * Sends calls, and remembers the latest position in their responses. Every read asks for at least that
 * position, so a client never sees its data go back in time.
 */
import { parsePosition } from '../protocol/position.ts';
import { CodedError } from '../base/coded-error.ts';
import { chunksOf, textOf } from './body.ts';
import type { CallOptions } from './call-types.ts';
import { type Call, type CallRequest, refused } from './calls.ts';
import { PositionLost, refusalOf } from './errors.ts';
import type { Nodes } from './nodes.ts';

/**
 * Compares two positions of one cluster. The result is negative if `one` is earlier, 0 if they are equal, and
 * positive if `one` is later.
 * @throws ShiplogError `bad-request` if an argument is not a position.
 */
export function comparePositions(one: string, other: string): number {
  const [first, second] = [parsePosition(one), parsePosition(other)];
  if (first === undefined || second === undefined) {
    throw new CodedError('bad-request', `got ${first ? other : one}, expected a position`);
  }
  return first.epochNumber - second.epochNumber || first.lsn - second.lsn;
}

export class Session {
  readonly nodes: Nodes;
  position: string | undefined;
  /**
   * The last position that this session saw before the primary changed. A failover may have discarded it. The
   * next read checks that, and fails with PositionLost if the position is gone. Writes do not check.
   */
  #former: string | undefined;

  constructor(nodes: Nodes) {
    this.nodes = nodes;
  }

  note(position: string | null | undefined): void {
    const known = this.position;
    if (position == null || position === known || comparePositions(position, known ?? position) < 0) return;
    // Search for the primary again if the epoch has changed, because another node may be the primary now.
    // `parseInt` reads the epoch number, which is the first part of a position.
    if (known && parseInt(known, 10) !== parseInt(position, 10)) {
      this.nodes.findPrimary();
      this.#former ??= known;
    }
    this.position = position;
  }

  run<Result>(call: Call<Result>, options: CallOptions): Promise<Result> {
    const former = this.#former;
    if (!former || call.isWrite) return this.#run(call, options, this.position);
    return this.#run(call, options, former).then(() => {
      this.#former = undefined;
      return this.run(call, options);
    });
  }

  #run<Result>(call: Call<Result>, options: CallOptions, min: string | undefined): Promise<Result> {
    const running = this.nodes.send(call, options, min, async (response, deadline) => {
      const text = await textOf(response, deadline.signal);
      deadline.cancel();
      this.note(response.headers.get('shiplog-position'));
      return response.ok
        ? call.read(text, response.headers)
        : refused(call, refusalOf(response.status, text));
    });
    return running.catch(this.#fail);
  }

  /**
   * Sends a request and yields the JSON lines of its streamed response. The stream fails if the node sends
   * nothing for `silentMs` while the caller is waiting.
   */
  async lines<Line>(
    request: CallRequest,
    options: CallOptions,
    silentMs: number,
    min?: string,
  ): Promise<AsyncGenerator<Line, void>> {
    const opening = this.nodes.send(request, options, min, async (response, deadline) => {
      if (!response.ok) throw refusalOf(response.status, await textOf(response, deadline.signal));
      const next = chunksOf(response.body!.pipeThrough(new TextDecoderStream()), deadline.signal);
      return (async function* () {
        try {
          for (let rest = ''; ;) {
            deadline.set(silentMs);
            const value = await next();
            deadline.set();
            if (value === undefined) return;
            const lines = value.split('\n');
            lines[0] = rest + lines[0]!;
            rest = lines.pop()!;
            for (const line of lines) yield JSON.parse(line) as Line;
          }
        } finally {
          deadline.abort();
        }
      })();
    });
    return opening.catch(this.#fail);
  }

  /**
   * Rethrows an error. If the error says that a failover discarded a position (PositionLost), the session
   * first forgets that position. Otherwise every later read would ask for it again, and fail.
   */
  readonly #fail = (error: unknown): never => {
    const lost = error instanceof PositionLost && error.extra['position'];
    if (lost === this.position) this.position = undefined;
    if (lost === this.#former) this.#former = undefined;
    throw error;
  };
}
