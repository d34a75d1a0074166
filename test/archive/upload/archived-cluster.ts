/** A memory cluster with an archive, and the questions that tests ask about it. */
import { expect } from 'chai';
import type { ArchiveOptions } from '../../../lib/archive/archive-options.ts';
import type { PromoteOptions } from '../../../lib/protocol/promotion-document.ts';
import { ArchiveReader } from '../../../lib/archive/archive-reader.ts';
import type { Catalog } from '../../../lib/archive/catalog.ts';
import { findCatalog } from '../../../lib/archive/load-catalog.ts';
import type { ObjectStore } from '../../../lib/archive/object-store.ts';
import { planRestore } from '../../../lib/archive/restore-plan.ts';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import type { ArchiveStatus } from '../../../lib/protocol/archive-document.ts';
import type { Moment } from '../../../lib/protocol/moment.ts';
import { operationsOf } from '../../../lib/protocol/operation-codec.ts';
import { ArbitratedCluster } from '../../cluster/auto-failover/arbitrated-cluster.ts';
import type { Machine } from '../../support/memory-cluster.ts';

const signal = new AbortController().signal;

/** With these options a node removes all log that nobody needs, and keeps no more than 64 KiB. */
export const SHORT_LOG = { retention: { bytesMin: 0, msMin: 0, bytesMax: 64 * 1024, msMax: 3_600_000 } };

export type ArchiveSetup = Partial<ArchiveOptions> & {
  readonly usesArbiter?: boolean;
  readonly keys?: string | undefined;
};

export class ArchivedCluster extends ArbitratedCluster {
  /** The test reads the archive through this store. */
  reader: ObjectStore = this.objectStore;

  /** Starts a node that archives, and waits until it serves reads. */
  async start(
    name: string,
    options: Partial<NodeOptions> = {},
    { usesArbiter = false, keys, ...archive }: ArchiveSetup = {},
  ): Promise<Machine> {
    const machine = this.machine(name, options);
    machine.usesArbiter = usesArbiter;
    machine.archive = archive;
    machine.archiveKeys = keys;
    await machine.start();
    await this.until(() => machine.node.report.health().ok);
    return machine;
  }

  /** Waits until the archive has every write of this primary. */
  untilArchived(primary: Machine): Promise<void> {
    return this.until(() => statusOf(primary).position === primary.node.report.status().positions.durable);
  }

  untilCaughtUp(replica: Machine, primary: Machine): Promise<void> {
    const endOf = ({ node }: Machine): string => node.report.status().positions.durable;
    return this.until(() => endOf(replica) === endOf(primary));
  }

  promote(machine: Machine, given: Partial<PromoteOptions> = {}): Promise<void> {
    const promoting = async (): Promise<void> => {
      const options = { force: false, acceptLoss: null, isDryRun: false, ...given };
      for await (const event of machine.node.admin.promote(options)) {
        if (event.type === 'refused') throw new Error(event.message);
      }
    };
    return this.clock.until(promoting());
  }

  catalog(): Promise<Catalog> {
    return findCatalog(this.reader, { signal });
  }

  /** Returns the keys that a restore would give. */
  async restoredKeys(moment?: Moment): Promise<string[]> {
    const catalog = await this.catalog();
    const plan = planRestore(catalog, moment);
    const reader = new ArchiveReader({ store: this.reader, catalog, signal });
    const keys = new Set<string>();
    for await (const rows of reader.rows(plan.snapshot)) for (const { key } of rows) keys.add(key.toString());
    for await (const batch of reader.replay(plan)) {
      for (const operation of operationsOf(batch)) if (operation.kind === 'put') keys.add(operation.key);
    }
    return [...keys].toSorted();
  }

  /** Expects that the archive restores this many keys, and that it has this many gaps. */
  async expectArchive(expected: { keyCount: number; gapCount: number }): Promise<void> {
    const { gaps } = await this.catalog();
    expect({ keyCount: (await this.restoredKeys()).length, gapCount: gaps.length }).to.deep.equal(expected);
  }
}

export function statusOf(primary: Machine): ArchiveStatus {
  return primary.node.report.status().archive!;
}
