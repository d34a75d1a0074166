/**
 * Checks that a server is still the one with the site's data. A server that has restarted, or was replaced, may be
 * empty or old, and following it would destroy the copy. So this outlives the connections.
 */
import { type RedisAddress, nameOf } from '../redis-address.ts';
import { RedisError } from '../redis-connection.ts';

/** Every two seconds, each Sentinel publishes its view of the primary here, on all servers that it watches. */
export const SENTINEL_CHANNEL = '__sentinel__:hello';

/** The server that the import began with is gone. */
export class PrimaryReplaced extends RedisError {
  constructor(address: RedisAddress, event: string) {
    super('failed', `${nameOf(address)} ${event}, so it may lack the site's data`);
  }
}

export class SitePrimary {
  readonly #address: RedisAddress;
  #first: { readonly runId: string | undefined; readonly formerId: string | undefined } | undefined;
  /** The first epoch that a Sentinel has told for each primary's name. A failover raises it. */
  readonly #epochs = new Map<string, number>();
  #hasFailedOver = false;
  #replicaCount = 0;
  #hasLostReplica = false;

  constructor(address: RedisAddress) {
    this.#address = address;
  }

  /** True if a replica has left, and the Sentinels have been silent since. They may have promoted it. */
  get mayBeCutOff(): boolean {
    return this.#hasLostReplica && this.#epochs.size > 0;
  }

  /**
   * @param info is the server's reply to INFO.
   * @throws RedisError if the server is a replica from the start, and PrimaryReplaced after that.
   */
  check(info: string): void {
    const field = (name: string): string | undefined => new RegExp(`^${name}:(\\w+)`, 'm').exec(info)?.[1];
    const isReplica = field('role') === 'slave';
    if (isReplica && this.#first === undefined) {
      throw new RedisError(
        'failed',
        `${nameOf(this.#address)} is a replica, which may lack its primary's last writes: follow the primary`,
      );
    }
    // A promotion sets this id. Redis zeroes it when it frees its backlog.
    const [runId, formerId] = [field('run_id'), field('master_replid2')];
    const first = (this.#first ??= { runId, formerId });
    if (runId !== first.runId) throw this.#replaced('has restarted, or is another server now');
    if (isReplica) throw this.#replaced('has become a replica');
    if (formerId !== first.formerId && /[^0]/.test(formerId ?? '')) {
      throw this.#replaced('was a replica meanwhile');
    }
    if (this.#hasFailedOver) throw this.#replaced('was replaced by Sentinel');
    const replicaCount = Number(field('connected_slaves') ?? 0);
    this.#hasLostReplica ||= replicaCount < this.#replicaCount;
    this.#replicaCount = replicaCount;
  }

  /** @throws PrimaryReplaced if `check` could not tell a restart from a broken connection. */
  checkReconnection(): void {
    if (this.#first?.runId === undefined) throw this.#replaced('tells no run_id and may have restarted');
  }

  /** Takes a message of `SENTINEL_CHANNEL`, which ends with the primary's name, host, port and epoch. */
  noteSentinel(message: string): void {
    const [, name, epoch] = /,([^,]+),[^,]+,\d+,(\d+)$/.exec(message) ?? [];
    if (name === undefined) return;
    if (!this.#epochs.has(name)) this.#epochs.set(name, Number(epoch));
    this.#hasFailedOver ||= Number(epoch) > this.#epochs.get(name)!;
    this.#hasLostReplica = false;
  }

  #replaced(event: string): PrimaryReplaced {
    return new PrimaryReplaced(this.#address, event);
  }
}
