/** Assembles the services that clients use: reads, writes, write routing, watches, imports and undo. */
import { AwaitedPositions, type PositionsHost } from './awaited-positions.ts';
import { CurrentReads, type CurrentReadsHost } from './freshness/current-reads.ts';
import { TableExports, type TableExportsOptions } from './export/table-exports.ts';
import { FillReads, type FillReadsHost } from './fill-reads.ts';
import type { StoredFormOf } from './import/import-api.ts';
import { Imports } from './import/imports.ts';
import { type PastHost, PastService } from './past-service.ts';
import { type ReadHost, ReadService } from './read-service.ts';
import { type WatchHost, Watches } from './watch/watches.ts';
import { WriteAdmission } from './write-admission.ts';
import { type RoutingHost, WriteRouter } from './write-router.ts';
import { type WriteHost, WriteService } from './write-service.ts';

/** What the services need from the node. */
export type DataHost = PositionsHost &
  ReadHost &
  RoutingHost &
  WriteHost &
  FillReadsHost &
  CurrentReadsHost &
  WatchHost &
  PastHost;

export interface DataServices {
  readonly reads: ReadService;
  readonly fills: FillReads;
  readonly current: CurrentReads;
  readonly writes: WriteService;
  readonly routing: WriteRouter;
  readonly watches: Watches;
  readonly imports: Imports;
  readonly past: PastService;
  readonly admission: WriteAdmission;
}

export function createDataServices(
  host: DataHost,
  exports: TableExportsOptions,
  storedFormOf: StoredFormOf,
): DataServices {
  const awaited = new AwaitedPositions(host);
  const reads = new ReadService(host, awaited, new TableExports(exports));
  const routing = new WriteRouter(host, awaited);
  const admission = new WriteAdmission(host, routing);
  const writes = new WriteService(host, reads, admission);
  return {
    reads,
    fills: new FillReads(host, reads, routing),
    current: new CurrentReads(host, reads, routing),
    writes,
    routing,
    watches: new Watches(host, reads),
    imports: new Imports({ reads, writes, storedFormOf, engine: host.engine }, host.clock),
    past: new PastService(host, writes),
    admission,
  };
}
