/** Sends calls, and remembers the latest position that their answers named. Every read asks for at least that one. */
import { parsePosition } from '../base/position.ts';
import { CodedError } from '../base/coded-error.ts';
import type { CallOptions } from './call-types.ts';
import { type Call, type CallRequest, refused } from './calls.ts';
import { PositionLost, refusalOf } from './errors.ts';
import type { Nodes } from './nodes.ts';

/** A value may begin with a byte order mark, which `Response.text` drops. */
const UTF8 = new TextDecoder('utf-8', { ignoreBOM: true });

/** Below 0 if `one` is the earlier position of a cluster, 0 if they are equal, else above 0. @throws ShiplogError `bad-request`. */
export function comparePositions(one: string, other: string): number {
  const [first, second] = [parsePosition(one), parsePosition(other)];
  if (first === undefined || second === undefined) throw new CodedError('bad-request', `got ${first ? other : one}, expected a position`);
  return first.epochNumber - second.epochNumber || first.lsn - second.lsn;
}

export class Session {
  readonly nodes: Nodes;
  position: string | undefined;

  constructor(nodes: Nodes) {
    this.nodes = nodes;
  }

  note(position: string | null | undefined): void {
    const known = this.position;
    if (position == null || position === known || comparePositions(position, known ?? position) < 0) return;
    // Another epoch has another primary.
    if (known !== undefined && parseInt(known, 10) !== parseInt(position, 10)) this.nodes.findPrimary();
    this.position = position;
  }

  run<Result>(call: Call<Result>, options: CallOptions): Promise<Result> {
    const min = this.position;
    const running = this.nodes.send(call, options, min, async (response, deadline) => {
      const text = await textOf(response);
      deadline.cancel();
      this.note(response.headers.get('shiplog-position'));
      return response.ok ? call.read(text, response.headers) : refused(call, refusalOf(response.status, text));
    });
    return running.catch((error: unknown) => this.#fail(error, min));
  }

  /** The documents of an answer that grows, one a line. It fails when the node is silent for `silentMs` while the caller waits. */
  async lines<Line>(request: CallRequest, options: CallOptions, silentMs: number): Promise<AsyncGenerator<Line, void>> {
    const min = this.position;
    const opening = this.nodes.send(request, options, min, async (response, deadline) => {
      if (!response.ok) throw refusalOf(response.status, await response.text());
      const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
      return (async function* () {
        try {
          for (let rest = ''; ; ) {
            deadline.set(silentMs);
            const { value } = await reader.read();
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
    return opening.catch((error: unknown) => this.#fail(error, min));
  }

  /** The caller hears once that its position is lost. Later calls go on with what the cluster has. */
  #fail(error: unknown, min: string | undefined): never {
    if (error instanceof PositionLost && error.extra['position'] === min && this.position === min) this.position = undefined;
    throw error;
  }
}

/** Most answers come in one piece, and `arrayBuffer` would copy it twice. */
async function textOf({ body }: Response): Promise<string> {
  const pieces: Uint8Array<ArrayBuffer>[] = [];
  const reader = body?.getReader();
  for (let next = await reader?.read(); next?.done === false; next = await reader!.read()) pieces.push(next.value);
  return UTF8.decode(pieces.length > 1 ? await new Blob(pieces).arrayBuffer() : pieces[0]);
}
