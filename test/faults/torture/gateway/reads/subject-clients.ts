/** The clients of one subject: a reader on each gateway, and one writer that takes the subject's ways in turn. */
import { setTimeout as sleep } from 'node:timers/promises';

import { type Redis, ReplyError } from 'ioredis';

import type { SeededRandom } from '../../../../support/seeded-random.ts';
import type { Finding } from '../../checks/history-check.ts';
import { CLUSTER_FAILURE } from '../pages/ledger-client.ts';
import type { Lull } from '../pages/lull.ts';
import { positionAt } from '../pages/node-calls.ts';
import type { Gateway } from '../gateways.ts';
import type { Lane } from '../site/lane.ts';
import { loadDivisorOf } from '../slowness.ts';
import { writeByHttp, writeByImport, writeByUndo } from './http-writes.ts';
import { ReadJudge } from './read-judge.ts';
import type { Command, Subject, Value, Way } from './subjects.ts';

const READ_INTERVAL_MS = 60;
/** The shortest pause lets each gateway read the key three times, and lease it. */
const WRITE_PAUSE_MS_MIN = 250;
const WRITE_PAUSE_MS_MAX = 750;

export class SubjectClients implements Disposable {
  readonly findings: Finding[] = [];
  readonly acknowledgedWays: Way[] = [];
  judgedReadCount = 0;
  readonly #subject: Subject;
  readonly #nodeUrls: readonly string[];
  readonly #lull: Lull;
  readonly #random: SeededRandom;
  readonly #loadDivisor: number;
  readonly #readers: ReadonlyMap<string, Redis>;
  readonly #writers: readonly Redis[];
  readonly #readTimer: NodeJS.Timeout;
  readonly #writing: Promise<void>;
  #current: { readonly key: string; readonly judge: ReadJudge } | undefined;
  #pausing = new AbortController();
  #turn = 0;
  #isStopping = false;

  /** Starts to read and write. */
  constructor(subject: Subject, gateways: readonly Gateway[], { nodeUrls, lull, random, slowness }: Lane) {
    this.#subject = subject;
    this.#nodeUrls = nodeUrls;
    this.#lull = lull;
    this.#random = random.fork();
    this.#loadDivisor = loadDivisorOf(slowness);
    this.#readers = new Map(gateways.map(({ name, connect }) => [name, connect()]));
    this.#writers = gateways.map(({ connect }) => connect());
    this.#readTimer = setInterval(() => this.#readEverywhere(), this.#loadDivisor * READ_INTERVAL_MS);
    this.#writing = this.#keepWriting();
  }

  /** Ends the writer's pause. */
  writeNow(): void {
    this.#pausing.abort();
    this.#pausing = new AbortController();
  }

  /** Resolves when no HTTP call is under way. One that outlives the network would delay the exit until its timeout. */
  stopWriting(): Promise<void> {
    this.#isStopping = true;
    return this.#writing;
  }

  [Symbol.dispose](): void {
    this.#isStopping = true;
    clearInterval(this.#readTimer);
    for (const redis of [...this.#readers.values(), ...this.#writers]) redis.disconnect();
  }

  /** Waits for no reply, so that a frozen gateway wakes up to reads that began after later writes. */
  #readEverywhere(): void {
    if (this.#current === undefined) return;
    const { key, judge } = this.#current;
    for (const [name, redis] of this.#readers) {
      const judgeReply = judge.beginRead(`a read on gateway ${name} at ${new Date().toISOString()}`);
      void call(redis, this.#subject.read(key)).then(
        (reply) => {
          this.judgedReadCount += 1;
          this.#report(judgeReply([reply].flat().map(String).join()));
        },
        (error: Error) => {
          const isExcused = !(error instanceof ReplyError) || CLUSTER_FAILURE.test(error.message);
          if (!isExcused) this.#report({ kind: 'client-error', key, detail: error.message });
        },
      );
    }
  }

  /** Keeps only the first finding, because one stale copy spoils many reads. */
  #report(finding: Finding | undefined): void {
    if (finding !== undefined && this.findings.length === 0) this.findings.push(finding);
  }

  /** A write that has failed may land at any later time. So the writer then leaves its key, and takes a new one. */
  async #keepWriting(): Promise<void> {
    for (let number = 1; !this.#isStopping; number += 1) {
      await this.#writeUntilFailure(`read:${this.#subject.name}:${number}`);
      if (!this.#isStopping) await this.#pause();
    }
  }

  async #writeUntilFailure(key: string): Promise<void> {
    const { ways, isOftenMissing } = this.#subject;
    let value: Value = 'first';
    if (!(await this.#write('gateway', key, value))) return;
    const judge = new ReadJudge(key, this.#stateOf(key, value));
    this.#current = { key, judge };
    let earlier: { readonly value: Value; readonly position: string } | undefined;
    while (!this.#isStopping) {
      const position = await positionAt(this.#random.pick(this.#nodeUrls));
      await this.#pause();
      if (position === undefined || this.#isStopping) continue;
      const way = ways[this.#turn++ % ways.length]!;
      if (way === 'undo' && (earlier === undefined || this.#lull.isOn)) continue;
      const fresh: Value = isOftenMissing && value !== null ? null : `${way}-${this.#turn}`;
      const next: Value = way === 'undo' ? earlier!.value : fresh;
      const acknowledge = judge.beginWrite(this.#stateOf(key, next));
      if (!(await this.#write(way, key, next, earlier?.position))) return;
      acknowledge();
      this.#readEverywhere();
      this.acknowledgedWays.push(way);
      earlier = { value, position };
      value = next;
    }
  }

  #write(way: Way, key: string, value: Value, undoPosition?: string): Promise<boolean> {
    const url = this.#random.pick(this.#nodeUrls);
    if (way === 'HTTP') return writeByHttp(url, this.#subject.keysOf(key), value);
    if (way === 'import') return writeByImport(url, key, value);
    if (way === 'undo') return writeByUndo(url, key, undoPosition!);
    const command: Command = value === null ? ['DEL', key] : this.#subject.write(key, value);
    return call(this.#random.pick(this.#writers), command).then(
      () => true,
      () => false,
    );
  }

  #stateOf(key: string, value: Value): string {
    return this.#subject
      .keysOf(key)
      .map(() => String(value))
      .join();
  }

  #pause(): Promise<void> {
    const pauseMs = WRITE_PAUSE_MS_MIN + this.#random.below(WRITE_PAUSE_MS_MAX - WRITE_PAUSE_MS_MIN);
    return sleep(this.#loadDivisor * pauseMs, undefined, { signal: this.#pausing.signal }).catch(() => {});
  }
}

function call(redis: Redis, [name, ...args]: Command): Promise<unknown> {
  return redis.call(name, args);
}
