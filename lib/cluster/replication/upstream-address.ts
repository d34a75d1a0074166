/** Records which node a replica follows, in memory and in the data directory. */
import { isDiskFull } from '../../base/errors.ts';
import type { ReplicaRoleName } from '../../storage/directory/identity.ts';
import { Component } from '../component.ts';
import type { NodeBase } from '../node-base.ts';

export class UpstreamAddress extends Component<NodeBase> {
  #url: string | null = null;

  /** Returns the URL of the upstream, or null on a primary. */
  get url(): string | null {
    return this.#url;
  }

  /** Like `set`, for a node that is starting. Its configuration may give it another role. */
  begin(upstreamUrl: string): Promise<void> {
    return this.#save(upstreamUrl, this.shared.replicaRole.atStart(upstreamUrl));
  }

  /**
   * Makes this node a replica of `upstreamUrl`: a read replica stays one, and any other node is a member. The
   * role and the URL are saved, so they survive a restart. This method does not open the log stream.
   */
  set(upstreamUrl: string): Promise<void> {
    return this.#save(upstreamUrl, this.shared.replicaRole.isReadReplica ? 'read-replica' : 'member');
  }

  async #save(upstreamUrl: string, replicaRole: ReplicaRoleName): Promise<void> {
    const { node, directory } = this.shared;
    const change = {
      kind: 'following',
      upstream: { upstreamUrl, configuredFollow: node.follow ?? null, replicaRole },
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
