/**
 * Recognises a primary that has started without its disk, and founded an empty cluster in place of its own.
 * The nodes of its real cluster go on polling its address, and list that address as a member.
 *
 * An address can also be reused on purpose, so an established cluster ignores such a peer. This module is pure.
 */
import { COMMANDS } from '../../base/installation.ts';
import { commandLine } from '../../env/observe/command-line.ts';
import { isLoopback } from '../../protocol/node-url.ts';
import type { Member } from '../membership/member-list.ts';
import type { PeerState } from './peer-state.ts';

/** Machines that reboot together find each other well within this time. */
const YOUNG_MS = 3_600_000;

export interface FoundingFacts {
  /** True if the operator has asked for a new cluster. */
  readonly isNewCluster: boolean;
  /** How long ago this process started on an empty data directory, or Infinity if it found data there. */
  readonly emptyAgoMs: number;
  readonly hasHadReplica: boolean;
}

/** Returns why this primary must stop serving, if the peer shows that it should not have founded its cluster. */
export function mistakenFounding(own: PeerState, peer: PeerState, facts: FoundingFacts): string | undefined {
  const isForeign = peer.clusterId !== null && peer.clusterId !== own.clusterId;
  if (!isForeign || isEstablished(own, facts)) return undefined;
  // A replica that was merely told to follow this address does not list it.
  if (!peer.members.some((member) => member.nodeId !== peer.nodeId && isSameAddress(member, own))) {
    return undefined;
  }
  return (
    `this node has founded an empty cluster, but ${peer.name} (${peer.url}) knows its address as a member of ` +
    `cluster ${peer.clusterId}, so it has probably started without its disk. Stop this node, mount the disk, ` +
    `and start it again. If the disk is lost, promote a node of that cluster, move this data directory aside, ` +
    `and start this node with --follow and the new primary's URL. To keep the new cluster instead, run ` +
    `${COMMANDS.promote} ${commandLine([own.url], {})} --force --accept-loss unknown`
  );
}

function isEstablished({ history, end }: PeerState, facts: FoundingFacts): boolean {
  // A restore or a promotion begins a later epoch.
  if (facts.isNewCluster || facts.hasHadReplica || history.current?.number !== 1) return true;
  const hasWrites = end.lsn > history.current.firstLsn;
  return hasWrites && facts.emptyAgoMs >= YOUNG_MS;
}

/** A replica on another machine lists a primary that advertises localhost under the URL that it connects to. */
function isSameAddress(member: Member, own: PeerState): boolean {
  return member.url === own.url || (member.name === own.name && isLoopback(new URL(own.url).hostname));
}
