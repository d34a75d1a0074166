/**
 * Keeps the latest report of each member. Reports also spread the leader record and the pause, so that a node
 * learns of them without the arbiter.
 */
import type { Arbiter } from '../../arbiter/arbiter.ts';
import { LIMITS } from '../../base/limits.ts';
import { isWithinReach } from '../../protocol/epoch-history.ts';
import { Component } from '../component.ts';
import type { NodeControls } from '../node-controls.ts';
import type { PeerState } from '../peers/peer-state.ts';
import type { FailoverFile } from '../record/failover-file.ts';
import type { FailoverReport } from '../record/failover-report.ts';

/**
 * A replica reports to the primary once in each heartbeat interval. After a few missed reports, none counts.
 */
const FRESH_MS = 4 * LIMITS.heartbeatIntervalMs;

interface MemberReportsDependencies extends NodeControls {
  readonly arbiter: Arbiter;
  readonly file: FailoverFile;
}

interface Entry {
  /** This is undefined if the member has no arbiter. */
  readonly report: FailoverReport | undefined;
  readonly receivedMs: number;
}

export class MemberReports extends Component<MemberReportsDependencies> {
  readonly #entries = new Map<string, Entry>();

  /** Takes the report out of a state that a peer has sent or answered. Only members count. */
  note({ nodeId, clusterId, failover: report }: PeerState): void {
    const { arbiter, clock, facts, members, file } = this.shared;
    const memberIds = new Set(members.all.map((member) => member.nodeId));
    if (clusterId !== facts.clusterId || !memberIds.has(nodeId)) return;
    for (const id of this.#entries.keys()) if (!memberIds.has(id)) this.#entries.delete(id);
    this.#entries.set(nodeId, { report, receivedMs: clock.monotonicMs() });
    if (report === undefined) return;
    // A forged number near the maximum would leave no higher one, so only plausible numbers are taken.
    if (isWithinReach(report.pause.count, file.pause.count)) file.notePause(report.pause);
    const { record } = report;
    const known = file.recordOf(clusterId);
    if (
      report.arbiter === arbiter.url &&
      record?.clusterId === clusterId &&
      isWithinReach(record.sequence, known?.sequence ?? 0) &&
      isWithinReach(record.epoch.number, known?.epoch.number ?? 0) &&
      isWithinReach(record.pause.count, file.pause.count)
    ) {
      file.noteRecord(record);
    }
  }

  /** Returns the member's report if it is recent, whichever arbiter it names. */
  recent(nodeId: string): FailoverReport | undefined {
    const entry = this.#entries.get(nodeId);
    const nowMs = this.shared.clock.monotonicMs();
    return entry !== undefined && nowMs - entry.receivedMs < FRESH_MS ? entry.report : undefined;
  }

  /** Returns the member's last report, however old, and whichever arbiter it names. */
  latest(nodeId: string): FailoverReport | undefined {
    return this.#entries.get(nodeId)?.report;
  }

  /** Returns true if the member's last state, however old, named another arbiter or none. */
  differs(nodeId: string): boolean {
    const entry = this.#entries.get(nodeId);
    return entry !== undefined && entry.report?.arbiter !== this.shared.arbiter.url;
  }
}
