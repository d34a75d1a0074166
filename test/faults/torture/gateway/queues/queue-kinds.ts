/** The commands with which producers and consumers use a queue. */
import type { LedgerClient } from '../pages/ledger-client.ts';
import type { QueueContent } from './queue-check.ts';

export type Argv = readonly [name: string, ...args: string[]];

export interface QueueKind {
  /** The job has this number among those of its producer. */
  readonly push: (key: string, job: string, number: number) => Argv;
  readonly dequeue: (key: string, timeoutSeconds: string) => Argv;
  readonly jobIn: (reply: unknown) => string;
  /** Resolves with undefined if a fault spoils the read. */
  readonly read: (client: LedgerClient, key: string) => Promise<QueueContent | undefined>;
}

const READ_BOTH = "return {redis.call('lrange', KEYS[1], 0, -1), redis.call('lrange', KEYS[2], 0, -1)}";

/** The kinds of one group take turns. The groups run side by side, so that each fault meets all of them. */
export const QUEUE_GROUPS: readonly (readonly QueueKind[])[] = [
  [popped('LPUSH', 'BRPOP', 'LRANGE'), popped('RPUSH', 'BLPOP', 'LRANGE')],
  [moved('LPUSH', 'RIGHT'), moved('RPUSH', 'LEFT')],
  [{ ...popped('ZADD', 'BZPOPMIN', 'ZRANGE'), push: (key, job, number) => ['ZADD', key, `${number}`, job] }],
];

function popped(push: string, pop: string, range: string): QueueKind {
  return {
    push: (key, job) => [push, key, job],
    dequeue: (key, timeoutSeconds) => [pop, key, timeoutSeconds],
    jobIn: (reply) => (reply as string[])[1]!,
    async read(client, key) {
      const waiting = (await client.call(range, key, '0', '-1')) as string[] | undefined;
      return waiting && { waiting };
    },
  };
}

function moved(push: string, end: string): QueueKind {
  return {
    push: (key, job) => [push, key, job],
    dequeue: (key, timeoutSeconds) => ['BLMOVE', key, `${key}:moved`, end, 'LEFT', timeoutSeconds],
    jobIn: (reply) => reply as string,
    async read(client, key) {
      const reply = await client.call('EVAL', READ_BOTH, '2', key, `${key}:moved`);
      const lists = reply as [string[], string[]] | undefined;
      return lists && { waiting: lists[0], moved: lists[1] };
    },
  };
}
