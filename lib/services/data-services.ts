/** Assembles the services that clients use: reads, writes, write routing, watches, imports and undo. */
import { AwaitedPositions, type PositionsHost } from './awaited-positions.ts';
import { TableExports, type TableExportsOptions } from './export/table-exports.ts';
import { FillReads, type FillReadsHost } from './fill-reads.ts';
import { Imports } from './import/imports.ts';
import { type PastHost, PastService } from './past-service.ts';
import { type QueueHost, QueueService } from '../redis/queue-monitor/queue-service.ts';
import { type ReadHost, ReadService } from './read-service.ts';
import { type WatchHost, Watches } from './watch/watches.ts';
import { type RoutingHost, WriteRouter } from './write-router.ts';
import { type WriteHost, WriteService } from './write-service.ts';

/**
 * Everything that the data services need from the node. It combines the interfaces that the individual
 * services declare.
 */
export type DataHost = PositionsHost &
  ReadHost &
  RoutingHost &
  WriteHost &
  FillReadsHost &
  WatchHost &
  PastHost &
  QueueHost;

export interface DataServices {
  readonly reads: ReadService;
  readonly fills: FillReads;
  readonly writes: WriteService;
  readonly routing: WriteRouter;
  readonly watches: Watches;
  readonly imports: Imports;
  readonly past: PastService;
  readonly queues: QueueService;
}

export function createDataServices(host: DataHost, exports: TableExportsOptions): DataServices {
  const awaited = new AwaitedPositions(host);
  const reads = new ReadService(host, awaited, new TableExports(exports));
  const routing = new WriteRouter(host, awaited);
  const queues = new QueueService(host, reads);
  const writes = new WriteService(host, routing, reads, queues.activity);
  return {
    reads,
    fills: new FillReads(host, reads, routing),
    writes,
    routing,
    watches: new Watches(host, reads),
    imports: new Imports({ reads, writes }, host.clock),
    past: new PastService(host, writes),
    queues,
  };
}
