/**
 * A row that is nothing but one `Fault` on a primary and a replica. Others can bring the same fault to
 * theirs.
 */
import { type Fault, runCampaign } from './campaign.ts';
import type { ClusterDisks } from '../rig/cluster.ts';
import { type FileSystem, LoopDisk } from '../rig/loop-disk.ts';
import type { Row, RowContext } from './row.ts';
import type { Workbench } from '../rig/workbench.ts';

export interface FaultContext extends RowContext {
  /** Where the row names a file system. */
  readonly disks?: ClusterDisks;
}

export interface FaultRow extends Row {
  readonly fault: (context: FaultContext) => Fault;
}

interface FaultRowOptions extends Omit<FaultRow, 'run'> {
  /** Of a disk for each node. */
  readonly fileSystem?: FileSystem;
}

export function faultRow({ fileSystem, ...row }: FaultRowOptions): FaultRow {
  return {
    ...row,
    run: async (context) => {
      const disks = fileSystem && (await makeDisks(context.workbench, fileSystem));
      const fault = row.fault({ ...context, ...(disks !== undefined && { disks }) });
      // A spread would freeze the fault's getters.
      return runCampaign(context, Object.assign(fault, { hasBulkKeys: row.hasBulkKeys === true }), disks);
    },
  };
}

async function makeDisks(workbench: Workbench, fileSystem: FileSystem): Promise<ClusterDisks> {
  return {
    primary: await LoopDisk.make(workbench, 'primary-disk', { fileSystem }),
    replica: await LoopDisk.make(workbench, 'replica-disk', { fileSystem }),
  };
}
