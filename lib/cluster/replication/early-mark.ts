/**
 * Keeps the mark in node.json which says that this primary streams groups before it has synced them. A start
 * that finds the mark knows that a replica may have a group of this epoch which the primary's own log lacks.
 */
import { Component } from '../component.ts';
import type { NodeBase } from '../node-base.ts';

interface EarlyMarkDependencies extends NodeBase {
  /** Returns the id of the log's current epoch. */
  readonly epochId: () => string | undefined;
}

export class EarlyMark extends Component<EarlyMarkDependencies> {
  /** The epoch that an earlier process has marked, until this process may go on in it. */
  #inheritedEpochId = this.shared.directory.identity.earlyEpochId;

  /** True if an earlier process may have given out the next LSNs of the current epoch. */
  get isInherited(): boolean {
    return this.#inheritedEpochId !== undefined && this.#inheritedEpochId === this.shared.epochId();
  }

  /** Call this once it is certain that no member has a group which this node's log lacks. */
  resolve(): void {
    this.#inheritedEpochId = undefined;
  }

  /** Returns true if the current epoch's mark is durable. Otherwise it begins to save the mark. */
  ensure(): boolean {
    const { directory, fullDisk } = this.shared;
    const earlyEpochId = this.shared.epochId();
    const change = { kind: 'note', facts: { earlyEpochId } } as const;
    if (directory.identity.earlyEpochId === earlyEpochId) return directory.hasSaved(change);
    fullDisk.trySaveInBackground('note that this node streams early', () => directory.changeIdentity(change));
    return false;
  }

  /** Removes the mark, unless it is inherited. Call this only after the log was closed without a failure. */
  async remove(): Promise<void> {
    const { directory, fullDisk } = this.shared;
    const { earlyEpochId } = directory.identity;
    if (earlyEpochId === undefined || earlyEpochId === this.#inheritedEpochId) return;
    await fullDisk.trySave('note that every streamed group is synced', () =>
      directory.changeIdentity({ kind: 'note', facts: { earlyEpochId: undefined } }),
    );
  }
}
