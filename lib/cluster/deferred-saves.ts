/** Retries saving the node's identity and the member list, if a full disk made an earlier save fail. */
import { isDiskFull } from '../base/errors.ts';
import { Component } from './component.ts';
import type { NodeState } from './node-state.ts';

export class DeferredSaves extends Component<NodeState> {
  #isSaving = false;

  /**
   * Starts one attempt to save the identity and the member list, unless both are saved or an attempt is still
   * running.
   */
  retry(): void {
    const { directory, members, role, upstream } = this.shared;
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
