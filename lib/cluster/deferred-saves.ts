/** Retries saving the node's identity and the member list, if a full disk made an earlier save fail. */
import { isDiskFull } from '../base/errors.ts';
import type { DataDirectory } from '../storage/directory/data-directory.ts';
import type { MemberList } from './membership/member-list.ts';
import type { UpstreamLink } from './replication/upstream-link.ts';
import type { Role } from './role.ts';

export interface DeferredSavesOptions {
  readonly directory: DataDirectory;
  readonly members: MemberList;
  readonly role: Pick<Role, 'fail'>;
  readonly upstream: Pick<UpstreamLink, 'confirm'>;
}

export class DeferredSaves {
  readonly #options: DeferredSavesOptions;
  #isSaving = false;

  constructor(options: DeferredSavesOptions) {
    this.#options = options;
  }

  /**
   * Starts one attempt to save the identity and the member list, unless both are saved or an attempt is still
   * running.
   */
  retry(): void {
    const { directory, members, role, upstream } = this.#options;
    if (this.#isSaving || (directory.isIdentitySaved && members.isSaved)) return;
    this.#isSaving = true;
    const failUnlessDiskFull = (error: unknown): void => {
      if (!isDiskFull(error)) role.fail(error);
    };
    const savingIdentity = directory.isIdentitySaved
      ? undefined
      : directory.saveIdentity().catch(failUnlessDiskFull);
    // Save the member list, and then tell the primary that it is saved. The primary waits for this: until all
    // replicas have saved the list, a newly added replica can't help to acknowledge writes.
    const savingMembers = members.isSaved
      ? undefined
      : members.save().then(() => upstream.confirm(), failUnlessDiskFull);
    void Promise.all([savingIdentity, savingMembers]).then(() => {
      this.#isSaving = false;
    });
  }
}
