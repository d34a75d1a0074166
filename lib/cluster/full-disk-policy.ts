/** Handles a full disk when a node saves its own state. The save is either skipped or retried. */
import { isDiskFull } from '../base/errors.ts';
import { retryWhileDiskFull } from '../env/disk/disk-full-retry.ts';
import type { ClusterOptions } from './cluster-options.ts';
import { isEnding } from './role-machine.ts';
import type { Role } from './role.ts';

export class FullDiskPolicy {
  readonly #node: ClusterOptions;
  readonly #role: Pick<Role, 'state' | 'fail'>;

  constructor(node: ClusterOptions, role: Pick<Role, 'state' | 'fail'>) {
    this.#node = node;
    this.#role = role;
  }

  /**
   * Tries once to save a change. Use it for changes that stay in effect in memory even if the save fails.
   * @param what names the action for the warning, which reads "no disk space to <what>".
   * @returns false if the disk is full.
   */
  async trySave(what: string, save: () => Promise<void>): Promise<boolean> {
    try {
      await save();
      return true;
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#node.logger.warn(`no disk space to ${what}`, { reason: error.message });
      return false;
    }
  }

  /** Starts `trySave` without waiting for it. Any error other than a full disk fails the node. */
  trySaveInBackground(what: string, save: () => Promise<void>): void {
    void this.trySave(what, save).catch((error: unknown) => this.#role.fail(error));
  }

  /**
   * Saves a change that can't be rolled back. Retries while the disk is full, until the node stops or fails.
   * @param onWaiting is called once, with a message for the operator, if the first attempt finds the disk
   * full.
   */
  async saveWithRetry(
    what: string,
    save: () => Promise<void>,
    onWaiting: (reason: string) => void = () => {},
  ): Promise<void> {
    const { environment, logger, name, advertiseUrl } = this.#node;
    await retryWhileDiskFull({
      clock: environment.clock,
      attempt: save,
      onDiskFull: (error, isFirst) => {
        if (isEnding(this.#role.state)) throw error;
        if (!isFirst) return;
        logger.warn(`no disk space to ${what}; trying again`, { reason: error.message });
        onWaiting(`no disk space to ${what} on ${name} (${advertiseUrl}): make room there; trying again`);
      },
    });
  }
}
