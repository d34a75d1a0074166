/**
 * Chooses the streaming replicas that the primary asks for their state. A replica without an arbiter sends no
 * reports, and those of an overloaded one are late. Only an answer tells the two apart.
 */
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { ReplicaFacts } from './holder-plan.ts';

/** A healthy replica reports within this time, and so is never asked. */
const ASK_INTERVAL_MS = 2 * LIMITS.heartbeatIntervalMs;

export class MissingReports {
  readonly #clock: Clock;
  readonly #ask: (nodeId: string) => void;
  #dueMsById = new Map<string, number>();

  constructor(clock: Clock, ask: (nodeId: string) => void) {
    this.#clock = clock;
    this.#ask = ask;
  }

  sample(replicas: readonly ReplicaFacts[]): void {
    const nowMs = this.#clock.monotonicMs();
    const before = this.#dueMsById;
    this.#dueMsById = new Map();
    for (const { nodeId } of replicas.filter(owesReport)) {
      const dueMs = before.get(nodeId) ?? nowMs + ASK_INTERVAL_MS;
      const isDue = nowMs >= dueMs;
      this.#dueMsById.set(nodeId, isDue ? nowMs + ASK_INTERVAL_MS : dueMs);
      if (isDue) this.#ask(nodeId);
    }
  }
}

function owesReport({ hasLease, report, hasOtherArbiter, neverTakesOver }: ReplicaFacts): boolean {
  return hasLease && report === undefined && !hasOtherArbiter && !neverTakesOver;
}
