/** Records which node a replica follows, in memory and in the data directory. */
import { isDiskFull } from '../../base/errors.ts';
import type { DataDirectory } from '../../storage/directory/data-directory.ts';
import type { ReplicaRoleName } from '../../storage/directory/identity.ts';
import type { ReplicaRole } from '../membership/replica-role.ts';

export interface UpstreamAddressOptions {
  /** The configured value of the option `follow`: the URL of the node to replicate from. */
  readonly follow: string | undefined;
  readonly directory: DataDirectory;
  readonly replicaRole: Pick<ReplicaRole, 'atStart' | 'isReadReplica'>;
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

  /** Like `set`, for a node that is starting. Its configuration may give it another role. */
  begin(upstreamUrl: string): Promise<void> {
    return this.#save(upstreamUrl, this.#options.replicaRole.atStart(upstreamUrl));
  }

  /**
   * Makes this node a replica of `upstreamUrl`: a read replica stays one, and any other node is a member. The
   * role and the URL are saved, so they survive a restart. This method does not open the log stream.
   */
  set(upstreamUrl: string): Promise<void> {
    return this.#save(upstreamUrl, this.#options.replicaRole.isReadReplica ? 'read-replica' : 'member');
  }

  async #save(upstreamUrl: string, replicaRole: ReplicaRoleName): Promise<void> {
    const { directory, follow } = this.#options;
    const change = {
      kind: 'following',
      upstream: { upstreamUrl, configuredFollow: follow ?? null, replicaRole },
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
}
