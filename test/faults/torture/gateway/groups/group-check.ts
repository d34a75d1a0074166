/** Judges what the producers and consumers of one stream were told against the stream's end. This module is pure. */
import type { Finding } from '../../checks/history-check.ts';
import type { Outcome } from '../key-check.ts';

export interface Add {
  readonly job: string;
  readonly outcome: Outcome;
}

export interface Delivery {
  readonly id: string;
  readonly job: string;
  /** False if XREADGROUP has delivered the entry as a new one. */
  readonly isClaim: boolean;
  readonly sentMs: number;
}

export interface Ack {
  readonly id: string;
  readonly outcome: Outcome;
  readonly answeredMs: number;
}

export interface GroupHistory {
  readonly key: string;
  readonly adds: readonly Add[];
  readonly deliveries: readonly Delivery[];
  readonly acks: readonly Ack[];
}

/** No client deletes an entry, so the stream has all that were added. */
export interface GroupContent {
  readonly entries: readonly { readonly id: string; readonly job: string }[];
  /** These entries are pending, or the group has not delivered them yet. */
  readonly openIds: ReadonlySet<string>;
}

type Flaw = Omit<Finding, 'key'>;

export function checkGroup(history: GroupHistory, content: GroupContent): Finding[] {
  const flaws = [
    ...flawsOfAdds(history, content),
    ...flawsOfDeliveries(history, content),
    ...flawsOfAcks(history, content),
  ];
  return flaws.map((flaw) => ({ ...flaw, key: history.key }));
}

function* flawsOfAdds({ adds }: GroupHistory, { entries }: GroupContent): Generator<Flaw, void> {
  for (const { job, outcome } of adds) {
    const count = entries.filter((entry) => entry.job === job).length;
    if (count === 0 && outcome === 'acknowledged') yield { kind: 'lost', detail: `lacks the job ${job}` };
    if (count > (outcome === 'refused' ? 0 : 1)) {
      yield { kind: 'phantom', detail: `has ${count} entries of the job ${job}, whose XADD was ${outcome}` };
    }
  }
}

/** A call that was sent before an XACK's answer may have taken effect before that XACK. */
function* flawsOfDeliveries(
  { deliveries, acks }: GroupHistory,
  { entries }: GroupContent,
): Generator<Flaw, void> {
  const readIds = new Set<string>();
  for (const { id, job, isClaim, sentMs } of deliveries) {
    if (!entries.some((entry) => entry.id === id && entry.job === job)) {
      yield { kind: 'lost', detail: `lacks the entry ${id}, which it has delivered with the job ${job}` };
    }
    if (acks.some((ack) => ack.id === id && ack.outcome === 'acknowledged' && ack.answeredMs < sentMs)) {
      yield { kind: 'stale', detail: `has delivered ${id} again after its XACK was answered` };
    } else if (!isClaim && readIds.has(id)) {
      yield { kind: 'stale', detail: `has delivered ${id} twice as a new entry` };
    }
    if (!isClaim) readIds.add(id);
  }
}

function* flawsOfAcks({ acks }: GroupHistory, { entries, openIds }: GroupContent): Generator<Flaw, void> {
  for (const { id } of entries) {
    const outcomes = acks.filter((ack) => ack.id === id).map(({ outcome }) => outcome);
    if (openIds.has(id) && outcomes.includes('acknowledged')) {
      yield { kind: 'stale', detail: `would deliver ${id} again, although its XACK was answered` };
    }
    if (!openIds.has(id) && outcomes.every((outcome) => outcome === 'refused')) {
      yield { kind: 'lost', detail: `will never deliver ${id}, although no consumer has acknowledged it` };
    }
  }
}
