/** Writes the salvage files of a running node, and knows which of them wait for an operator. */
import type { EpochRef } from '../../protocol/epoch-history.ts';
import type { Engine } from '../../storage/engine.ts';
import { Component } from '../component.ts';
import type { NodeBase } from '../node-base.ts';
import { pruneUnacknowledged, salvageNames } from './salvage-directory.ts';
import { NO_GENERATION, UNACKNOWLEDGED_DIRECTORY } from './salvage-file.ts';
import { writeSalvage } from './salvage-writer.ts';

export interface SalvageChoices {
  /** The primary's first epoch after the fork, if known. */
  readonly openedEpoch?: EpochRef | undefined;
  /** True if the old database and log will stay on disk. */
  readonly keepsGeneration: boolean;
  readonly isUnacknowledged: boolean;
}

export class SalvageKeeper extends Component<NodeBase> {
  #pending: readonly string[] = [];

  /** The names of the files that wait for an operator. The names are cached, and `list` refreshes them. */
  get pending(): readonly string[] {
    return this.#pending;
  }

  async list(): Promise<void> {
    const { environment, directory } = this.shared;
    this.#pending = await salvageNames(environment.disk, directory.path);
  }

  /** Saves the engine's operations after `forkLsn`. It throws as `writeSalvage` does. */
  async write(
    engine: Engine,
    forkLsn: number,
    { openedEpoch, keepsGeneration, isUnacknowledged }: SalvageChoices,
  ): Promise<void> {
    const { environment, logger, directory } = this.shared;
    const { disk, clock } = environment;
    const reason = directory.identity.fence?.reason;
    const name = await writeSalvage({
      disk,
      dataDirectory: directory.path,
      wal: engine.wal,
      store: engine.store,
      renewedValues: engine.table.renewedValues,
      clusterId: engine.clusterId,
      nodeId: directory.identity.nodeId,
      forkLsn,
      ...(openedEpoch !== undefined && { openedEpoch: { number: openedEpoch.number, id: openedEpoch.id } }),
      ...(reason !== undefined && { reason }),
      generation: keepsGeneration ? directory.current!.generation.name : NO_GENERATION,
      corrections: engine.timeOfDay.corrections,
      writtenAtMs: clock.wallMs(),
      isUnacknowledged,
    });
    const range = { afterLsn: forkLsn, throughLsn: engine.wal.end.lsn };
    if (isUnacknowledged) {
      logger.info('operations that were never acknowledged were set aside', {
        file: `salvage/${UNACKNOWLEDGED_DIRECTORY}/${name}`,
        ...range,
      });
      await pruneUnacknowledged(disk, directory.path, name);
    } else {
      logger.warn('operations that are in no surviving history were set aside', {
        file: `salvage/${name}`,
        ...range,
      });
      await this.list();
    }
  }
}
