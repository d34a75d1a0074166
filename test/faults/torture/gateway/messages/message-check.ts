/**
 * Judges whether subscribers have received each committed message once and in order. These functions are
 * pure.
 */
import type { Finding } from '../../checks/history-check.ts';

const MESSAGES_SHOWN_MAX = 10;

/** A transaction that has written a number and published it. */
export interface Publication {
  readonly publisher: string;
  readonly number: number;
  readonly sentMs: number;
  /** Is Infinity if the transaction has failed, or its outcome was unknown. */
  readonly acknowledgedMs: number;
}

export interface Subscription {
  readonly name: string;
  /** The time of the reply to SUBSCRIBE. */
  readonly fromMs: number;
  /** The subscriber has waited for the messages that were acknowledged by this time. */
  readonly untilMs: number;
  readonly received: readonly string[];
}

export function textOf({ publisher, number }: Pick<Publication, 'publisher' | 'number'>): string {
  return `${publisher}:${number}`;
}

/** @param written the publications whose writes have taken effect. */
export function checkSubscription(subscription: Subscription, written: readonly Publication[]): Finding[] {
  const { name, received } = subscription;
  const byText = new Map(written.map((publication) => [textOf(publication), publication]));
  const distinct = new Set(received);
  const seen = new Set<string>();
  const known = [...distinct].flatMap((text) => byText.get(text) ?? []);
  const findings = (kind: Finding['kind'], texts: readonly string[], what: string): Finding[] =>
    texts.length === 0
      ? []
      : [{ kind, key: name, detail: `${what}: ${texts.slice(0, MESSAGES_SHOWN_MAX).join(', ')}` }];
  return [
    ...findings('lost', missingMessages(subscription, written), 'never received'),
    ...findings(
      'phantom',
      received.filter((text) => seen.has(text) || !seen.add(text)),
      'received twice',
    ),
    ...findings(
      'phantom',
      received.filter((text) => !byText.has(text)),
      'received without a write',
    ),
    ...findings('misplaced', overtaken(known).map(textOf), 'received after a later message'),
  ];
}

/** A message is due if it was acknowledged in time, or if a later one of its publisher has arrived. */
export function missingMessages(
  { fromMs, untilMs, received }: Subscription,
  written: readonly Publication[],
): string[] {
  const texts = new Set(received);
  const candidates = written.filter(({ sentMs }) => sentMs >= fromMs);
  return [...Map.groupBy(candidates, ({ publisher }) => publisher).values()].flatMap((own) => {
    const lastDue = own.findLastIndex((each) => each.acknowledgedMs <= untilMs || texts.has(textOf(each)));
    return own
      .slice(0, lastDue + 1)
      .map(textOf)
      .filter((text) => !texts.has(text));
  });
}

/** Judges the publisher's number, as a subscriber has read it after the arrival of a message. */
export function checkRead(text: string, shown: string | null, reader: string): Finding | undefined {
  const [publisher, number] = text.split(':');
  if (Number(shown) >= Number(number)) return undefined;
  return { kind: 'stale', key: publisher!, detail: `${reader} read ${shown} after the message ${text}` };
}

/** A message is later than another if it has a higher number, or was sent after the other's acknowledgement. */
function overtaken(received: readonly Publication[]): Publication[] {
  const highest = new Map<string, number>();
  let latestSentMs = -Infinity;
  return received.filter(({ publisher, number, sentMs, acknowledgedMs }) => {
    const highestNumber = Math.max(number, highest.get(publisher) ?? 0);
    highest.set(publisher, highestNumber);
    latestSentMs = Math.max(latestSentMs, sentMs);
    return number < highestNumber || acknowledgedMs < latestSentMs;
  });
}
