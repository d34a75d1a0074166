/**
 * Asks through the arbiter whether any node objects to this process as the primary. That reaches nodes to
 * which this process has no route, as when it is a clone in a test network. `Objector` is the other side.
 *
 * The challenge passes while the entry stays unchanged, once the others have had two polls to see it.
 */
import { isDeepStrictEqual } from 'node:util';
import { messageOf, assert } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Environment } from '../../../env/environment.ts';
import { randomId } from '../../../env/random.ts';
import { isPrimary } from '../../peers/find-clone.ts';
import type { NodeFacts } from '../../peers/node-facts.ts';
import type { Challenge, ProbeEntry } from '../../record/probe-entry.ts';
import { describeReading, hasVersion } from '../../record/reading.ts';
import { IDLE_INTERVAL_MS, type LeaderRecordRegister } from '../../record/leader-record-register.ts';
import type { Finding } from './proof-plan.ts';
import { stopNoteOf } from './stop-note.ts';

/** This covers two polls of the other nodes, and a heartbeat that a replica awaits before it objects. */
export const OBJECTION_WINDOW_MS = 2 * IDLE_INTERVAL_MS + 1.5 * LIMITS.heartbeatIntervalMs;
assert(
  OBJECTION_WINDOW_MS > 2 * IDLE_INTERVAL_MS + LIMITS.heartbeatIntervalMs,
  'every node has the time to object',
);
/** On a slow arbiter, the window grows by the time of this many calls. */
const OBJECTOR_CALL_COUNT = 3;
export const READ_INTERVAL_MS = 500;

/** Returns how long a challenge has to stand, if the challenger's slowest call has taken `callMs`. */
export function objectionWindowMs(callMs: number): number {
  return OBJECTION_WINDOW_MS + OBJECTOR_CALL_COUNT * callMs;
}

export interface ChallengerDependencies {
  readonly environment: Pick<Environment, 'clock' | 'random'>;
  readonly facts: Pick<NodeFacts, 'peerState'>;
  readonly register: Pick<LeaderRecordRegister, 'read' | 'reading'>;
  readonly probe: ProbeEntry;
}

interface Posted {
  readonly challenge: Challenge;
  readonly postedMs: number;
  /** True if the challenge has replaced the note of this node's own stop. */
  readonly followsStop: boolean;
  slowestCallMs: number;
}

export class Challenger {
  readonly #dependencies: ChallengerDependencies;
  #posted: Posted | undefined;
  #finding: Finding = { kind: 'pending' };
  /** The nonce of the other process's challenge for which this one has last waited. */
  #yieldedNonce: string | undefined;
  #readMs = Number.NEGATIVE_INFINITY;

  constructor(dependencies: ChallengerDependencies) {
    this.#dependencies = dependencies;
  }

  /** A pass counts only while it is recent, because a node that has just come back may object at any time. */
  get finding(): Finding {
    const isStale = this.#nowMs() - this.#readMs > OBJECTION_WINDOW_MS;
    const isPass = this.#finding.kind === 'passed' || this.#finding.kind === 'follows-stop';
    return isPass && isStale ? { kind: 'pending' } : this.#finding;
  }

  /** Posts the challenge or looks after it, and returns the time until the next call is due. */
  async advance(): Promise<number> {
    if (this.#finding.kind === 'refuted') return IDLE_INTERVAL_MS;
    try {
      return await (this.#posted === undefined ? this.#post() : this.#check(this.#posted));
    } catch (error) {
      // The other nodes may have missed their polls too, so the challenge begins again.
      this.#posted = undefined;
      this.#finding = { kind: 'unavailable', reason: `the arbiter can't be used: ${messageOf(error)}` };
      return IDLE_INTERVAL_MS;
    }
  }

  async #post(): Promise<number> {
    const { environment, facts, register, probe } = this.#dependencies;
    // The first read verifies the arbiter, which would overwrite a challenge.
    const reading = hasVersion(register.reading) ? register.reading : await register.read();
    if (!hasVersion(reading)) {
      this.#finding = { kind: 'unavailable', reason: describeReading(reading) };
      return IDLE_INTERVAL_MS;
    }
    const entry = await probe.read();
    const { message } = entry;
    const hasYielded = this.#yieldedNonce !== undefined;
    if (hasYielded && message?.kind === 'challenge' && message.nonce !== this.#yieldedNonce) {
      return this.#yieldTo(message);
    }
    this.#yieldedNonce = undefined;
    const own = facts.peerState();
    const challenge: Challenge = {
      kind: 'challenge',
      nonce: randomId(environment.random),
      clusterId: own.clusterId!,
      name: own.name,
      epochNumber: own.history.current!.number,
      endLsn: isPrimary(own) ? null : own.end.lsn,
    };
    const sentMs = this.#nowMs();
    if (!(await probe.replace(entry, challenge))) return this.#retryAfter(0);
    const postedMs = this.#nowMs();
    // The leader record is read again, because a replica may have taken over since the last reading.
    const followsStop =
      message?.kind === 'stop' && isDeepStrictEqual(message, stopNoteOf(own, await register.read()));
    this.#posted = { challenge, postedMs, followsStop, slowestCallMs: postedMs - sentMs };
    this.#finding = { kind: 'pending' };
    return followsStop ? 0 : READ_INTERVAL_MS;
  }

  async #check(posted: Posted): Promise<number> {
    const { challenge, postedMs } = posted;
    const { facts, probe } = this.#dependencies;
    const askedMs = this.#nowMs();
    const { message } = await probe.read();
    if (message?.nonce !== challenge.nonce) {
      return message?.kind === 'challenge' ? this.#yieldTo(message) : this.#retryAfter(0);
    }
    // If this log has grown since, a holder with more than the challenge states proves nothing.
    if (challenge.endLsn !== null && challenge.endLsn !== facts.peerState().end.lsn) {
      return this.#retryAfter(0);
    }
    this.#readMs = askedMs;
    // An arbiter that has held this read up may have held up the polls of the other nodes too.
    posted.slowestCallMs = Math.max(posted.slowestCallMs, this.#nowMs() - askedMs);
    const passesMs = postedMs + objectionWindowMs(posted.slowestCallMs);
    if (message.kind === 'objection') this.#finding = { kind: 'refuted', reason: message.reason };
    else if (askedMs >= passesMs) this.#finding = { kind: 'passed' };
    else this.#finding = { kind: posted.followsStop ? 'follows-stop' : 'pending' };
    return askedMs < passesMs ? Math.min(READ_INTERVAL_MS, passesMs - this.#nowMs()) : READ_INTERVAL_MS;
  }

  /** Challengers would overwrite each other for ever, so one that was overwritten lets the others finish. */
  #yieldTo({ nonce }: Challenge): number {
    this.#yieldedNonce = nonce;
    return this.#retryAfter(OBJECTION_WINDOW_MS + IDLE_INTERVAL_MS);
  }

  #retryAfter(delayMs: number): number {
    this.#posted = undefined;
    this.#finding = { kind: 'pending' };
    return delayMs + this.#dependencies.environment.random.uniform() * READ_INTERVAL_MS;
  }

  #nowMs(): number {
    return this.#dependencies.environment.clock.monotonicMs();
  }
}
