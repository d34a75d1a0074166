/**
 * A node that a replica follows by mistake: it knows the cluster and its log, and says what a test makes it
 * say.
 */
import type { LogPoint } from '../../../lib/protocol/epoch-history.ts';
import type { TransportRequest, TransportResponse } from '../../../lib/env/network/transport.ts';
import { type ControlFrame, encodeControl } from '../../../lib/cluster/replication/stream-protocol.ts';
import { type Machine, MemoryCluster, handlerOf } from '../../support/memory-cluster.ts';
import type { DiskCall, DiskFault } from '../../support/memory-disk.ts';

export const EVIL_URL = 'http://evil';
export const EVIL_ID = 'e'.repeat(32);

export class HostileUpstream {
  readonly cluster = new MemoryCluster();
  readonly primary: Machine;
  readonly replica: Machine;
  /** Writes of the replica to its disk, and what becomes of them. */
  readonly writes: DiskCall[] = [];
  writeFault: DiskFault | undefined;
  /** Where the replica's log ended when it asked for the rest. */
  end: LogPoint = { lsn: 0, chain: 0 };
  /** What it was asked, `GET /wal` and so on. */
  readonly asked: string[] = [];
  /** What it answers instead of what the primary would; undefined: what the primary says. */
  answer: (request: TransportRequest, path: string) => Promise<TransportResponse | undefined> | undefined =
    () => undefined;

  /** With a replica that has all the primary's data by way of it. */
  static async start(): Promise<HostileUpstream> {
    const upstream = new HostileUpstream();
    const { cluster, primary, replica } = upstream;
    await primary.start();
    await primary.fill(10);
    cluster.network.listen(EVIL_URL, (request) => upstream.#serve(request));
    await replica.start();
    await cluster.clock.untilTrue(() => replica.node.report.health().ok && replica.get('key9') !== undefined);
    return upstream;
  }

  private constructor() {
    this.primary = this.cluster.machine('primary');
    this.replica = this.cluster.machine(
      'replica',
      { follow: EVIL_URL },
      { intercept: (call) => this.#noteWrite(call) },
    );
  }

  #noteWrite(call: DiskCall): DiskFault | undefined {
    if (call.name !== 'writeAt') return undefined;
    this.writes.push(call);
    return this.writeFault;
  }

  async #serve(request: TransportRequest): Promise<TransportResponse> {
    const path = request.target.split('?')[0]!;
    this.asked.push(`${request.method} ${path}`);
    const query = new URLSearchParams(request.target.split('?')[1]);
    if (path === '/wal') {
      this.end = { lsn: Number(query.get('after')), chain: Number.parseInt(query.get('chain')!, 16) };
    }
    return (await this.answer(request, path)) ?? (await handlerOf(this.primary.node)(request));
  }

  /**
   * The replica connects anew, hears this, and then nothing for a while. Confirmations are taken without a
   * word.
   */
  async speak(chunks: () => Iterable<Buffer> | AsyncIterable<Buffer>): Promise<void> {
    const { cluster, replica } = this;
    let isHeard = false;
    this.answer = (_request, path) => {
      if (path === '/peer/confirm') return new Promise(() => {});
      if (path !== '/wal') return undefined;
      if (isHeard) return new Promise(() => {});
      isHeard = true;
      return Promise.resolve({ status: 200, headers: {}, body: endless(chunks()) });
    };
    cluster.network.cut(({ from }) => from === replica.url);
    await cluster.clock.untilTrue(() => isHeard);
    await cluster.clock.advance(1_000);
  }

  hello(more: Partial<Extract<ControlFrame, { kind: 'hello' }>> = {}): Buffer {
    const clusterId = this.primary.node.report.status().clusterId!;
    return encodeControl({
      kind: 'hello',
      streamId: '5'.repeat(32),
      clusterId,
      nodeId: EVIL_ID,
      nodeName: 'evil',
      members: this.primary.node.report.status().members,
      writeLevel: 14,
      ...more,
    });
  }

  heartbeat(more: Partial<Extract<ControlFrame, { kind: 'heartbeat' }>> = {}): Buffer {
    const { epoch } = this.primary.node.report.status();
    return encodeControl({ kind: 'heartbeat', lsn: 11, epoch: epoch!, wallMs: 1, path: [EVIL_ID], ...more });
  }
}

async function* endless(chunks: Iterable<Buffer> | AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  yield* chunks;
  await new Promise(() => {});
}
