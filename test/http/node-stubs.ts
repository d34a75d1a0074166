/** Each method replaces one seam between the HTTP layer and a real node. A later call replaces the earlier one. */
import { createSandbox } from 'sinon';
import { ShiplogError } from '../../lib/base/errors.ts';
import type {
  ForwardedResponse,
  ForwardedWrite,
  WriteRoute,
} from '../../lib/cluster/forwarding/forwarded-write.ts';
import type { LeasedReads } from '../../lib/cluster/read-leases/leased-reads.ts';
import type { BatchWrite, WriteDurability, WriteRequest } from '../../lib/services/write-api.ts';
import type { WriteService } from '../../lib/services/write-service.ts';
import type { NodeApi } from '../../lib/node/node-api.ts';
import type { PeerService } from '../../lib/node/peer-service.ts';
import { type ByteRange, decodeOperations } from '../../lib/protocol/operation-codec.ts';
import type { DataOperation } from '../../lib/protocol/operation.ts';
import { formatPosition } from '../../lib/protocol/position.ts';

export class NodeStubs {
  /** The writes that have reached the node since the first call of `beforeWrite`, executed or not. */
  readonly writes: WriteRequest[] = [];
  /** The writes that `forwardAnswer` has got. */
  readonly forwarded: {
    readonly primaryUrl: string;
    readonly write: ForwardedWrite;
    readonly durability: WriteDurability;
  }[] = [];
  readonly #node: NodeApi;
  readonly #execute: WriteService['execute'];
  readonly #stepStubs = createSandbox();
  #exportTable: NodeApi['reads']['exportTable'] | undefined;

  constructor(node: NodeApi) {
    this.#node = node;
    this.#execute = node.writes.execute.bind(node.writes);
  }

  /** Lists the operations of each batch in `writes`. */
  get batches(): (readonly BatchWrite[])[] {
    return this.writes
      .filter((write) => write.kind === 'batch')
      .map(({ writes }) =>
        'payload' in writes
          ? decodeOperations(writes.payload, writes.operationCount).map((operation) => ({
              operation: operation as DataOperation,
              condition: {},
            }))
          : writes,
      );
  }

  /** Records each write, and executes it when `hook` has resolved. If `hook` rejects, the write fails. */
  beforeWrite(hook: () => Promise<unknown> = () => Promise.resolve()): void {
    this.#node.writes.execute = (given) => {
      const write = withOwnBytes(given);
      this.writes.push(write);
      hook().then(
        () => this.#execute(write),
        (error: unknown) => (write.kind === 'plain-set' ? write.listener : write).onFailed(error),
      );
    };
  }

  /** Makes writes wait, until the test calls the function that it gets. */
  holdWrites(): () => void {
    const gate = Promise.withResolvers<void>();
    this.beforeWrite(() => gate.promise);
    return gate.resolve;
  }

  /** Waits for `hook` before each row of an export. */
  beforeRow(hook: () => Promise<unknown>): void {
    const { reads } = this.#node;
    const exportTable = (this.#exportTable ??= reads.exportTable.bind(reads));
    reads.exportTable = async (prefix) => {
      const opened = await exportTable(prefix);
      async function* rows(): ReturnType<typeof opened.rows> {
        for await (const row of opened.rows()) {
          await hook();
          yield row;
        }
      }
      return { ...opened, rows };
    };
  }

  /** Replaces the wait for a position that the node lacks. By default, that wait times out at once. */
  whenMissing(wait: NodeApi['reads']['waitFor'] = timeOut): void {
    const { reads } = this.#node;
    reads.waitFor = async (position, ...rest) => {
      if (position.lsn > reads.visiblePosition().lsn) await wait(position, ...rest);
    };
  }

  route(route: WriteRoute): void {
    this.#node.routing.writeRoute = () => route;
  }

  /** Answers forwarded writes in place of a primary. */
  forwardAnswer(answer: (write: ForwardedWrite) => Promise<ForwardedResponse | 'local'>): void {
    this.#node.routing.forward = (primaryUrl, write, listener, durability) => {
      this.forwarded.push({ primaryUrl, write, durability: durability ?? {} });
      answer(write).then(
        (response) => listener.onAnswer(response),
        (error: unknown) => listener.onFailed(error),
      );
    };
  }

  /** Answers the requests of other nodes: for the log, for a snapshot, and under `/peer/`. */
  serve(serve: PeerService['serveSnapshot']): void {
    Object.assign(this.#node.peers, { serveLog: serve, serveSnapshot: serve, servePeer: serve });
  }

  /** Lets the node count as in step with a cluster, apart from these changes. */
  step(changes: Partial<LeasedReads> = {}): void {
    this.#stepStubs.restore();
    const inStep = { isSure: true, untilSure: () => Promise.resolve() };
    for (const [name, value] of Object.entries({ ...inStep, ...changes })) {
      this.#stepStubs.stub(this.#node.step, name as keyof LeasedReads).value(value);
    }
  }
}

const timeOut: NodeApi['reads']['waitFor'] = (position) =>
  Promise.reject(new ShiplogError('position-not-reached', `not at ${formatPosition(position)}`));

/** The caller of `execute` may reuse the memory of a write as soon as the call has returned. */
function withOwnBytes(write: WriteRequest): WriteRequest {
  if (write.kind !== 'plain-set') return write;
  const { key, value, ttlMs, request, quotaName, durability, listener } = write;
  const copied = { key: copyOf(key), value: { ...copyOf(value), isBinary: value.isBinary === true } };
  return { kind: 'plain-set', ...copied, ttlMs, request, quotaName, durability, listener };
}

function copyOf({ bytes, start, end }: ByteRange): ByteRange {
  return { bytes: Buffer.from(bytes.subarray(start, end)), start: 0, end: end - start };
}
