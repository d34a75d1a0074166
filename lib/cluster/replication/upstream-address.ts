/** Records which node a replica follows, in memory and in the data directory. */
import { isDiskFull } from '../../base/errors.ts';
import type { DataDirectory } from '../../storage/directory/data-directory.ts';
import type { FullDiskPolicy } from '../full-disk-policy.ts';
import type { HeartbeatFrame } from './stream-protocol.ts';

export interface UpstreamAddressOptions {
  /** This is the option `follow`, as the configuration gives it. */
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

  /** Makes this node a replica of `upstreamUrl`, also after a restart. It does not open the stream. */
  async set(upstreamUrl: string, followsPrimary: boolean): Promise<void> {
    const { directory, follow } = this.#options;
    const change = {
      role: 'replica',
      upstreamUrl,
      configuredFollow: follow ?? null,
      followsPrimary,
    } as const;
    // A replica follows only an upstream that is on its disk. If the save fails, the caller retries later.
    await directory.setIdentity(change).catch((error: unknown) => {
      if (!isDiskFull(error) || !directory.hasSaved(change)) throw error;
    });
    this.#url = upstreamUrl;
  }

  /** Forgets the upstream, in memory only, when this node becomes the primary. */
  clear(): void {
    this.#url = null;
  }

  /** Learns from a heartbeat whether the upstream is the primary: the path then has only one node. */
  noteHeartbeat({ path }: HeartbeatFrame): void {
    if (path.length === 1) this.trackPrimary();
  }

  /** Records that this replica follows the primary, so that it moves to the new primary after a failover. */
  trackPrimary(): void {
    const { directory, fullDisk } = this.#options;
    if (directory.identity.followsPrimary) return;
    fullDisk.trySaveInBackground('note what the upstream is', () =>
      directory.setIdentity({ followsPrimary: true }),
    );
  }
}
