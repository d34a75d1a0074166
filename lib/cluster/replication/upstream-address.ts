/** Records which node a replica follows, in memory and in the data directory. */
import { isDiskFull } from '../../base/errors.ts';
import type { DataDirectory } from '../../storage/directory/data-directory.ts';
import type { FullDiskPolicy } from '../full-disk-policy.ts';
import type { HeartbeatFrame } from './stream-protocol.ts';

export interface UpstreamAddressOptions {
  /** The configured value of the option `follow`: the URL of the node to replicate from. */
  readonly follow: string | undefined;
  readonly directory: DataDirectory;
  readonly fullDisk: FullDiskPolicy;
}

export class UpstreamAddress {
  readonly #options: UpstreamAddressOptions;
  #url: string | null = null;

  constructor(options: UpstreamAddressOptions) {
    this.#options = options;
  }

  /** Returns the URL of the upstream, or null on a primary. */
  get url(): string | null {
    return this.#url;
  }

  /**
   * Makes this node a replica of `upstreamUrl`. The role and the URL are saved, so they survive a restart.
   * This method does not open the log stream.
   */
  async set(upstreamUrl: string, followsPrimary: boolean): Promise<void> {
    const { directory, follow } = this.#options;
    const change = {
      kind: 'following',
      upstream: { upstreamUrl, configuredFollow: follow ?? null, followsPrimary },
    } as const;
    // Save the URL before using it, so that this node follows the same upstream after a restart. Ignore a
    // full disk if node.json already holds the values in `change`. Any other failure is thrown, and the
    // caller retries later.
    await directory.changeIdentity(change).catch((error: unknown) => {
      if (!isDiskFull(error) || !directory.hasSaved(change)) throw error;
    });
    this.#url = upstreamUrl;
  }

  /** Forgets the upstream, in memory only, when this node becomes the primary. */
  clear(): void {
    this.#url = null;
  }

  /**
   * If a heartbeat came straight from the primary, records that this replica follows the primary. `path`
   * lists the nodes that the heartbeat has passed through, so one entry means that no replica relayed it.
   */
  noteHeartbeat({ path }: HeartbeatFrame): void {
    if (path.length === 1) this.trackPrimary();
  }

  /**
   * Makes this replica follow whichever node is the primary, so that it switches upstream after a failover.
   */
  trackPrimary(): void {
    const { directory, fullDisk } = this.#options;
    if (directory.identity.followsPrimary) return;
    fullDisk.trySaveInBackground('note what the upstream is', () =>
      directory.changeIdentity({ kind: 'note', facts: { followsPrimary: true } }),
    );
  }
}
