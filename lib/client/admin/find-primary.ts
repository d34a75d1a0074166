/** Finds the primary by asking one node and all the nodes that it knows. */
import type { ShiplogClient } from './shiplog-client.ts';
import type { StatusDocument } from './status-document.ts';

export interface FoundPrimary {
  /** The status of the node that was asked first. */
  readonly start: StatusDocument;
  /** The status of every node that responded, including the first. */
  readonly answers: readonly StatusDocument[];
  /** The primary, or undefined if none of the nodes takes writes. */
  readonly primary: { readonly client: ShiplogClient; readonly status: StatusDocument } | undefined;
}

/**
 * Finds the primary by asking the node of `client`, and then the members and the upstream in its status.
 *
 * An isolated former primary may not know that it was replaced. So if several nodes claim to be the primary,
 * the one with the latest epoch is chosen.
 * @param clientAt returns undefined for a node that must not be asked.
 * @throws the client's error if the first node does not respond. Failures of the other nodes are ignored.
 */
export async function findPrimary(
  client: ShiplogClient,
  clientAt: (url: string) => ShiplogClient | undefined,
): Promise<FoundPrimary> {
  const start = await client.status();
  const urls = new Set([
    ...start.members.map((member) => member.url),
    ...(start.upstream === null ? [] : [start.upstream.url]),
  ]);
  const others = [...urls]
    .filter((url) => url !== start.url && url !== client.url)
    .flatMap((url) => clientAt(url) ?? []);
  const asked = await Promise.all(
    others.map(async (other) => ({ client: other, status: await other.status().catch(() => undefined) })),
  );
  const answers = [
    { client, status: start },
    ...asked.flatMap(({ client, status }) =>
      status === undefined || status.clusterId !== start.clusterId ? [] : [{ client, status }],
    ),
  ];
  const primaries = answers
    .filter(({ status }) => takesWrites(status))
    .toSorted((one, other) => epochNumber(other.status) - epochNumber(one.status));
  return { start, answers: answers.map(({ status }) => status), primary: primaries[0] };
}

/** Returns whether the node is a primary that takes writes. A fenced primary reports the role `replica`. */
export function takesWrites(status: StatusDocument): boolean {
  return status.role === 'primary' && (status.state === 'primary' || status.state === 'handing-over');
}

function epochNumber(status: StatusDocument): number {
  return status.epoch?.number ?? 0;
}
