/**
 * Lets the machines of a cluster restart their nodes one at a time. The lock is an ordinary key. It
 * expires, in case its machine dies. From then on, the other machines still wait as long as a node is missing.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { ReadValue } from '../../client/call-types.ts';
import type { ShiplogClient } from '../../client/admin/shiplog-client.ts';

export const LOCK_KEY = '.shiplog/restart-lock';
const LOCK_TTL = '5m';

export class RestartLock {
  readonly #primary: ShiplogClient;
  readonly #owner: string;

  /** @param owner names the node to restart. A later run for the same node takes the lock over. */
  constructor(primary: ShiplogClient, owner: string) {
    this.#primary = primary;
    this.#owner = owner;
  }

  /** Returns the holder of the lock, unless that is this owner. */
  async otherHolder(): Promise<string | undefined> {
    const holder = (await this.#read())?.value;
    return holder === this.#owner ? undefined : holder;
  }

  /**
   * Takes or renews the lock.
   * @throws ShiplogError `precondition-failed` if another owner has it.
   */
  async acquire(): Promise<void> {
    const held = await this.#read();
    const condition = held?.value === this.#owner ? { ifPosition: held.position } : { ifAbsent: true };
    await this.#primary.set(LOCK_KEY, this.#owner, { ...condition, ttl: LOCK_TTL });
  }

  async release(): Promise<void> {
    const held = await this.#read();
    if (held?.value === this.#owner) await this.#primary.del(LOCK_KEY, { ifPosition: held.position });
  }

  async #read(): Promise<ReadValue | undefined> {
    const held = await this.#primary.get(LOCK_KEY);
    if (held === undefined || held.expires !== undefined) return held;
    throw new ShiplogError('precondition-failed', `upgrades need the key ${LOCK_KEY} as a lock: delete it`);
  }
}
