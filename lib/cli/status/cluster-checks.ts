/** Judges the checks of all nodes together. This module is pure. */
import { takesWrites } from '../../client/admin/find-primary.ts';
import type { StatusDocument } from '../../client/admin/status-document.ts';
import type { Check, CheckVerdict } from '../../protocol/check-document.ts';
import { type Safeguard, supports } from '../../protocol/safeguards.ts';
import type { NodeAnswer } from './status-survey.ts';

export interface NodeCheck extends Check {
  readonly nodeName: string;
}

/** `claimed` means that nothing speaks against a safeguard, but that a node reports no checks. */
export type Standing = 'proven' | 'claimed' | 'doubtful';

export class ClusterChecks {
  readonly statuses: readonly StatusDocument[];
  readonly #answers: readonly NodeAnswer[];
  readonly #primary: StatusDocument | undefined;

  constructor(answers: readonly NodeAnswer[]) {
    this.#answers = answers;
    this.statuses = answers.flatMap(({ status }) => (status === null ? [] : [status]));
    this.#primary = this.statuses.find(takesWrites);
  }

  get all(): readonly NodeCheck[] {
    return this.statuses.flatMap((status) =>
      (status.checks ?? []).map((check) => ({ ...check, nodeName: status.name })),
    );
  }

  /** The nodes that hide their checks from a token with prefixes. */
  get withoutChecks(): readonly StatusDocument[] {
    return this.statuses.filter(({ checks }) => checks === undefined);
  }

  /** The members that have not answered, or were not asked. */
  get unheard(): StatusDocument['members'] {
    const members = (this.#primary ?? this.statuses[0])?.members ?? [];
    return members.filter((member) => this.statuses.every(({ nodeId }) => nodeId !== member.nodeId));
  }

  /** The primaries that compete with another one. A user may also name unrelated clusters, such as a witness. */
  get rivalPrimaries(): readonly StatusDocument[] {
    const primaries = this.statuses.filter(takesWrites);
    return primaries.filter((one) => primaries.some((other) => areRivals(one, other)));
  }

  get verdict(): CheckVerdict {
    const verdicts = new Set(this.all.map(({ verdict }) => verdict));
    if (verdicts.has('failed') || this.rivalPrimaries.length > 0) return 'failed';
    const isComplete =
      this.statuses.length === this.#answers.length &&
      this.unheard.length === 0 &&
      this.withoutChecks.length === 0;
    return isComplete && !verdicts.has('unknown') ? 'ok' : 'unknown';
  }

  standingOf(safeguard: Safeguard): Standing {
    if (this.unheard.some(({ nodeId }) => this.#mayLead(nodeId))) return 'doubtful';
    const keepers = this.statuses.filter(({ nodeId }) => this.#mayLead(nodeId));
    if (!keepers.every(({ checks = [] }) => supports(checks, safeguard))) return 'doubtful';
    return keepers.every(({ checks }) => checks !== undefined) ? 'proven' : 'claimed';
  }

  /** Returns false for a read replica, and for a replica within a program. */
  #mayLead(nodeId: string): boolean {
    const primary = this.#primary;
    if (primary === undefined || primary.nodeId === nodeId) return true;
    return (
      primary.members.some((member) => member.nodeId === nodeId) &&
      primary.followers.find((follower) => follower.nodeId === nodeId)?.neverTakesOver !== true
    );
  }
}

function areRivals(one: StatusDocument, other: StatusDocument): boolean {
  // One node may have answered at two URLs.
  if (one.nodeId === other.nodeId && one.url === other.url) return false;
  return originOf(one) === originOf(other) || listsAsMember(one, other) || listsAsMember(other, one);
}

/** A restored cluster has a new id, but shares its first epoch with the cluster of its backup. */
function originOf(status: StatusDocument): string | null {
  const { history } = status as { readonly history?: readonly { readonly id: string }[] };
  return history?.[0]?.id ?? status.clusterId;
}

function listsAsMember({ members, nodeId }: StatusDocument, { url }: StatusDocument): boolean {
  return members.some((member) => member.nodeId !== nodeId && member.url === url);
}
