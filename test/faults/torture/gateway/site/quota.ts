/** A tenant fills its quota with one large set, and then removes half of it. The quota must allow the removal. */
import { type Command, SET } from '../data-types.ts';
import { type Write, checkKey } from '../key-check.ts';
import { readCollection } from '../read-back.ts';
import { type Lane, insist } from './lane.ts';

const PAUSE_MS_MAX = 600;
const MEMBERS_PER_WRITE = 8;
const MEMBER_LENGTH = 40;
const QUOTA_REFUSAL = /quota/;

export function fillQuota(lane: Lane): Promise<void> {
  const { tally } = lane;
  const client = lane.connect(0, [lane.gateways.tenant])[0]!;
  const key = 'hoard';
  let writes: Write[] = [];
  let count = 0;
  const record = (name: Command[0], members: readonly string[], outcome: Write['outcome']): void => {
    const detail = new Date().toISOString();
    writes.push(...members.map((member) => ({ command: [name, key, member] as const, outcome, detail })));
  };
  const remove = (...argv: [string, ...string[]]): Promise<true> =>
    insist(lane, 'remove at a full quota', async () => {
      const reply = await client.callExpecting(QUOTA_REFUSAL, ...argv);
      if (!(reply instanceof Error)) return reply !== undefined;
      client.report({ kind: 'client-error', key, detail: `${argv[0]} got ${reply.message}` });
      return false;
    });

  return lane.repeat(PAUSE_MS_MAX, async () => {
    const added = Array.from({ length: MEMBERS_PER_WRITE }, () =>
      `${(count += 1)}`.padEnd(MEMBER_LENGTH, '.'),
    );
    const reply = await client.callExpecting(QUOTA_REFUSAL, 'SADD', key, ...added);
    if (!(reply instanceof Error)) {
      return record('SADD', added, reply === undefined ? 'unknown' : 'acknowledged');
    }
    record('SADD', added, 'refused');
    // The measured usage lags, so the quota may still be full of the last set.
    if (!writes.some(({ outcome }) => outcome === 'acknowledged')) return;

    const removed = writes.filter((_, index) => index % 2 === 0).map(({ command }) => command[2]!);
    await remove('SREM', key, ...removed);
    record('SREM', removed, 'acknowledged');
    const members = await insist(lane, `read ${key}`, () =>
      client.attempt(key, (redis) => readCollection(redis, SET, key)),
    );
    client.report(checkKey(key, members, writes)[0]);
    tally.count('trims');
    await remove('DEL', key);
    writes = [];
  });
}
