/**
 * Lets a node that is not in step serve current reads, like Raft's ReadIndex. The node asks the primary for its
 * position, and waits until it has applied the log that far. A node in step needs none of this.
 *
 * The primary names only a position that all nodes in step have. So a read that begins after the question, and
 * shows nothing beyond the answer, is linearizable.
 */
import * as v from 'valibot';
import { Broadcast } from '../base/async/broadcast.ts';
import { type ShiplogError, expectedError, isShiplogError } from '../base/errors.ts';
import { COMMANDS } from '../base/installation.ts';
import { validated } from '../base/schema.ts';
import { PeerCalls } from '../cluster/peers/peer-calls.ts';
import type { LeasedReadsApi } from '../cluster/read-leases/leased-reads-api.ts';
import { isEnding } from '../cluster/role-machine.ts';
import type { Transport } from '../env/network/transport.ts';
import { type Clock, sleep } from '../env/time/clock.ts';
import { type Position, parsePosition } from '../protocol/position.ts';
import type { ReadDefault } from '../protocol/read-level.ts';
import type { StepDoubt } from '../protocol/status-document.ts';
import type { EngineSource } from './engine-source.ts';
import { FILLS_PATH } from './fill-reads.ts';
import type { CurrentReadsApi, ReadIndex, Reads } from './read-api.ts';
import type { WriteRouter } from './write-router.ts';

export interface CurrentReadsHost extends Pick<EngineSource, 'state' | 'readableEngine'> {
  readonly clock: Clock;
  readonly peerTransport: Transport;
  readonly nodeName: string;
  readonly step: LeasedReadsApi;
  readonly settings: () => { readonly readDefault?: ReadDefault };
  /** Returns for how long this replica has not heard from a primary, or 0 if it follows none. */
  readonly cutOffMs: () => number;
}

const ANSWER_TIMEOUT_MS = 2_000;
/** While the primary gives no answer, reads check at this interval whether this node is in step again. */
const POLL_INTERVAL_MS = 20;
/** A replica that has just woken from a long stall needs this time to find its primary again. */
const CUT_OFF_WAIT_MS = 500;

const QUESTION = { keys: [], mustBeCurrent: true };
const ANSWER = v.object({ position: v.string(), isSure: v.optional(v.boolean(), false) });

export class CurrentReads implements CurrentReadsApi {
  readonly #host: CurrentReadsHost;
  readonly #reads: Pick<Reads, 'visiblePosition' | 'waitFor'>;
  readonly #routing: Pick<WriteRouter, 'followedPrimaryUrl'>;
  readonly #calls: PeerCalls;
  /** Fires when the primary has answered, and at each poll. */
  readonly #changes = new Broadcast();
  /** All waiting reads share one question at a time. Each needs one that was asked after it arrived. */
  #questionCount = 0;
  #isAsking = false;
  #isPolling = false;
  #answer: { readonly question: number; readonly index: ReadIndex } | undefined;

  constructor(
    host: CurrentReadsHost,
    reads: Pick<Reads, 'visiblePosition' | 'waitFor'>,
    routing: Pick<WriteRouter, 'followedPrimaryUrl'>,
  ) {
    this.#host = host;
    this.#reads = reads;
    this.#routing = routing;
    this.#calls = new PeerCalls({ transport: host.peerTransport, clock: host.clock });
  }

  get isDefault(): boolean {
    return this.#host.settings().readDefault !== 'any';
  }

  async untilCurrent(waitMs: number, signal: AbortSignal): Promise<ReadIndex | undefined> {
    const { clock, step, state, cutOffMs, readableEngine } = this.#host;
    readableEngine();
    const beganMs = clock.monotonicMs();
    let earlierQuestions = this.#questionCount;
    while (step.mayBeStale) {
      const waitedMs = clock.monotonicMs() - beganMs;
      // The wait counts from the start of an outage, so that reads don't pile up on a replica that stays cut off.
      const leftMs = Math.max(
        waitMs - Math.max(waitedMs, cutOffMs()),
        Math.min(waitMs, CUT_OFF_WAIT_MS) - waitedMs,
      );
      if (leftMs <= 0 || isEnding(state())) throw this.#refusal();
      const answer = this.#answer;
      if (answer !== undefined && answer.question > earlierQuestions) {
        if (await this.#reaches(answer.index.position, leftMs, signal)) return answer.index;
        earlierQuestions = this.#questionCount;
      } else {
        step.noteWaitingRead();
        void this.#ask();
        this.#poll();
        await this.#changes.next(signal);
      }
    }
    return undefined;
  }

  async untilEverywhere(
    shown: Position,
    known: ReadIndex | undefined,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<StepDoubt | undefined> {
    const doubt = await this.#untilCovered(shown.lsn, known, waitMs, signal);
    if (this.#host.readableEngine().history.contains(shown)) return doubt;
    throw expectedError('not-ready', 'a failover has discarded the write that this read found: read again');
  }

  /**
   * Answers the question of a replica.
   * @throws ShiplogError `not-in-step` if this node may lack an acknowledged write.
   */
  async readIndex(): Promise<ReadIndex> {
    const { step } = this.#host;
    step.noteWaitingRead();
    if (step.mayBeStale) throw step.notSure();
    const earlierDoubt = step.doubt;
    const position = this.#reads.visiblePosition();
    const lapse = await step.untilEverywhere(position.lsn, '');
    if (step.mayBeStale) throw step.notSure();
    return { position, isSure: (earlierDoubt ?? lapse ?? step.doubt) === undefined };
  }

  /** Waits until the primary's answer covers `lsn`, or until this node, back in step, knows as much itself. */
  async #untilCovered(
    lsn: number,
    known: ReadIndex | undefined,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<StepDoubt | undefined> {
    const { clock, step } = this.#host;
    const endMs = clock.monotonicMs() + waitMs;
    const covers = (index: ReadIndex | undefined): boolean =>
      index !== undefined && lsn <= index.position.lsn;
    let index = known;
    while (!covers(index)) {
      index = await this.untilCurrent(endMs - clock.monotonicMs(), signal);
      if (covers(index)) break;
      if (index === undefined) {
        const lapse = await step.untilEverywhere(lsn, '');
        if (lapse === undefined && !step.mayBeStale) return step.doubt;
      }
      // After a crash, a replica may have a write that the primary lacks, and that no answer covers.
      if (clock.monotonicMs() >= endMs) throw this.#refusal();
      await sleep(clock, POLL_INTERVAL_MS, signal);
    }
    return index!.isSure ? undefined : 'behind';
  }

  async #reaches(position: Position, waitMs: number, signal: AbortSignal): Promise<boolean> {
    try {
      await this.#reads.waitFor(position, waitMs, signal);
      return true;
    } catch (error) {
      if (isShiplogError(error)) return false;
      throw error;
    }
  }

  async #ask(): Promise<void> {
    const url = this.#routing.followedPrimaryUrl();
    if (url === undefined || this.#isAsking) return;
    this.#isAsking = true;
    const question = (this.#questionCount += 1);
    const answer = await this.#calls.ask(url, FILLS_PATH, QUESTION, ANSWER_TIMEOUT_MS).then(
      (document) => validated(ANSWER, document),
      // Whatever the cause, the reads ask again at the next poll, until their wait is over.
      () => undefined,
    );
    this.#isAsking = false;
    const position = parsePosition(answer?.position ?? '');
    if (position === undefined) return;
    this.#answer = { question, index: { position, isSure: answer!.isSure } };
    this.#changes.fire();
  }

  #poll(): void {
    if (this.#isPolling) return;
    this.#isPolling = true;
    this.#host.clock.setTimer(POLL_INTERVAL_MS, () => {
      this.#isPolling = false;
      this.#changes.fire();
    });
  }

  #refusal(): ShiplogError {
    const { nodeName, step } = this.#host;
    const cause =
      step.doubt === 'alone'
        ? 'can not confirm that it is still the primary: `shiplog status` says why'
        : 'could not catch up with a primary: ask another node, or replace a dead primary with ' +
          `\`${COMMANDS.promote}\``;
    return expectedError(
      'not-in-step',
      `${nodeName} may have old data, and ${cause}; to read anyway, add read=any (--allow-stale in commands)`,
    );
  }
}
