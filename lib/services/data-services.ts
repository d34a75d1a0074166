/** Assembles the services that clients use: reads, writes, write routing, watches, imports and undo. */
import { AwaitedPositions } from './awaited-positions.ts';
import { CurrentReads } from './freshness/current-reads.ts';
import { TableExports, type TableExportsOptions } from './export/table-exports.ts';
import { FillReads } from './fill-reads.ts';
import type { StoredFormOf } from './import/import-api.ts';
import { Imports } from './import/imports.ts';
import { PastService } from './past-service.ts';
import { ReadService } from './read-service.ts';
import { Watches } from './watch/watches.ts';
import { WriteAdmission } from './write-admission.ts';
import { WriteRouter } from './write-router.ts';
import { WriteService } from './write-service.ts';
import type { ServiceState } from './service-state.ts';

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
  shared: ServiceState,
  exports: TableExportsOptions,
  storedFormOf: StoredFormOf,
): DataServices {
  const awaited = new AwaitedPositions(shared);
  const reads = new ReadService(shared, awaited, new TableExports(exports));
  const routing = new WriteRouter(shared, awaited);
  const admission = new WriteAdmission(shared, routing);
  const writes = new WriteService(shared, reads, admission);
  return {
    reads,
    fills: new FillReads(shared, reads, routing),
    current: new CurrentReads(shared, reads, routing),
    writes,
    routing,
    watches: new Watches(shared, reads),
    imports: new Imports({ reads, writes, storedFormOf, generation: shared.generation }, shared.clock),
    past: new PastService(shared, writes),
    admission,
  };
}
