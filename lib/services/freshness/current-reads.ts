/**
 * Lets a node that is not in step serve current and bounded reads, like Raft's ReadIndex. The node asks the primary
 * for its position, and waits until it has applied the log that far. A node in step needs none of this.
 *
 * The primary names only a position that all nodes in step have. So a read that begins after the question, and
 * shows nothing beyond the answer, is linearizable.
 */
import { type ShiplogError, expectedError, isShiplogError } from '../../base/errors.ts';
import { COMMANDS } from '../../base/installation.ts';
import { commitsWrites, isEnding } from '../../cluster/role-machine.ts';
import { sleep } from '../../env/time/clock.ts';
import { instantOf } from '../../env/time/instant.ts';
import type { Position } from '../../protocol/position.ts';
import { type ReadDefaultOption, type ReadLevel, parseReadLevel } from '../../protocol/read-level.ts';
import type { StepDoubt } from '../../protocol/status-document.ts';
import type { LastConfirmation, ReadIndex } from '../read-api.ts';
import type { ReadService } from '../read-service.ts';
import type { WriteRouter } from '../write-router.ts';
import { DataAge } from './data-age.ts';
import { type Knowledge, decideRead } from './decide-read.ts';
import { ANSWER_TIMEOUT_MS, POLL_INTERVAL_MS, ReadIndexQuestions } from './read-index-questions.ts';
import { Component } from '../../cluster/component.ts';
import type { ServiceState } from '../service-state.ts';

/** A replica that has just woken from a long stall needs this time to find its primary again. */
const CUT_OFF_WAIT_MS = 500;
/** A node that passes a question on gives up before the asking node does. */
const RELAY_WAIT_MS = 0.75 * ANSWER_TIMEOUT_MS;
/** A replica that lags by more than this gets no confirmation in the background. */
const RENEWAL_WAIT_MS = 60_000;
/** No read waits for a renewal, so a primary keeps its silent holder, until its watches are about to end. */
const URGENT_AFTER_MS = 4_000;
/** No confirmation is this young, so only a node that needs no question passes this level. */
const ALL_WRITES = 0;

const IN_STEP: Knowledge = { kind: 'in-step' };
const LEADING: Knowledge = { kind: 'leading' };

/** Decides whether a node's data is fresh enough for a read, and makes it so on a node that is not in step. */
export class CurrentReads extends Component<ServiceState> {
  readonly #reads: Pick<ReadService, 'visiblePosition' | 'waitFor'>;
  readonly #routing: Pick<WriteRouter, 'followedPrimaryUrl'>;
  readonly #questions: ReadIndexQuestions;
  readonly #age: DataAge;
  #default: { readonly text: ReadDefaultOption | undefined; readonly level: ReadLevel } = {
    text: undefined,
    level: 'current',
  };

  constructor(
    shared: ServiceState,
    reads: Pick<ReadService, 'visiblePosition' | 'waitFor'>,
    routing: Pick<WriteRouter, 'followedPrimaryUrl'>,
  ) {
    super(shared);
    const { clock, role, generation } = shared;
    this.#reads = reads;
    this.#routing = routing;
    this.#questions = new ReadIndexQuestions(shared.environment);
    this.#age = new DataAge({ clock, role, generation, renew: (ageMsMax) => this.#renew(ageMsMax) });
  }

  /** The level of a read that names none. */
  get defaultLevel(): ReadLevel {
    const text = this.shared.live().readDefault;
    if (text !== this.#default.text) this.#default = { text, level: parseReadLevel(text ?? 'current')! };
    return this.#default.level;
  }

  /** The node renews this only while bounds are asked for. */
  get confirmation(): LastConfirmation {
    return this.#age.latest;
  }

  /** Returns whether a read may be answered now. A bound counts as a call of `keepWithin`. */
  mayAnswer(level: ReadLevel): boolean {
    if (typeof level === 'number') this.keepWithin(level);
    return level === 'any' || this.#passes(level);
  }

  /** Makes the node renew its confirmation for the next 10 s, so that reads with this bound need not wait. */
  keepWithin(boundMs: number): void {
    this.#age.demand(boundMs);
  }

  /**
   * Resolves once this node's data is fresh enough for a read that begins now, unless the level is `step`.
   * @returns the primary's answer, or undefined if this node needed none.
   * @throws ShiplogError `not-in-step` after `waitMs`, or `not-ready`.
   */
  async untilCurrent(level: ReadLevel, waitMs: number, signal: AbortSignal): Promise<ReadIndex | undefined> {
    this.shared.readGate.readableEngine();
    return await this.#catchUp(level, waitMs, { signal, isAwaited: () => true });
  }

  /**
   * Resolves once all nodes in step have the last write that a read has shown, so that no later read misses it.
   * @param known the result of `untilCurrent` for that read.
   * @returns the warning for the response, if one remains.
   * @throws the errors of `untilCurrent`.
   */
  async untilEverywhere(
    shown: Position,
    known: ReadIndex | undefined,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<StepDoubt | undefined> {
    const doubt = await this.#untilCovered(shown.lsn, known, waitMs, signal);
    if (this.shared.readGate.readableEngine().history.contains(shown)) return doubt;
    throw expectedError('not-ready', 'a failover has discarded the write that this read found: read again');
  }

  /**
   * Answers the question of a replica. A replica without a lease passes it on.
   * @throws ShiplogError `not-in-step` if this node may lack an acknowledged write.
   */
  async readIndex(): Promise<ReadIndex> {
    const { step } = this.shared;
    step.noteWaitingRead();
    if (this.#routing.followedPrimaryUrl() !== undefined) {
      const relayed = await this.#catchUp(ALL_WRITES, RELAY_WAIT_MS, { isAwaited: () => true });
      if (relayed !== undefined) return relayed;
    }
    if (!this.#passes(ALL_WRITES)) throw step.notSure();
    const earlierDoubt = step.doubt;
    const position = this.#reads.visiblePosition();
    const lapse = await step.untilEverywhere(position.lsn, '');
    if (!this.#passes(ALL_WRITES)) throw step.notSure();
    return { position, isSure: (earlierDoubt ?? lapse ?? step.doubt) === undefined };
  }

  /** Returns the `not-in-step` error of a node that could not catch up. */
  refusal(): ShiplogError {
    const { node, step } = this.shared;
    const cause =
      step.doubt === 'alone'
        ? 'can not confirm that it is still the primary: `shiplog status` says why'
        : 'could not catch up with a primary: ask another node, or replace a dead primary with ' +
          `\`${COMMANDS.promote}\``;
    return expectedError(
      'not-in-step',
      `${node.name} may have old data, and ${cause}; to read anyway, add read=any (--allow-stale in commands)`,
    );
  }

  #passes(level: ReadLevel): boolean {
    return decideRead(level, this.#knowledge()) === 'answer';
  }

  #knowledge(): Knowledge {
    const { step, role } = this.shared;
    if (step.isSure) return IN_STEP;
    if (step.mayBeStale) return { kind: 'doubtful', ageMs: this.#age.ms };
    return commitsWrites(role.state) ? LEADING : { kind: 'unleased', ageMs: this.#age.ms };
  }

  /** @param isAwaited tells whether a read is waiting, for which a primary gives up a silent holder. */
  async #catchUp(
    level: ReadLevel,
    waitMs: number,
    { signal, isAwaited }: { readonly signal?: AbortSignal; readonly isAwaited: () => boolean },
  ): Promise<ReadIndex | undefined> {
    const { clock, step, role, upstream } = this.shared;
    const beganMs = clock.monotonicMs();
    let earlierQuestions = this.#questions.count;
    while (decideRead(level, this.#knowledge()) === 'ask') {
      const waitedMs = clock.monotonicMs() - beganMs;
      // The wait counts from the start of an outage, so that reads don't pile up on a replica that stays cut off.
      const cutOffMs = upstream.status === undefined ? 0 : upstream.silentMs;
      const leftMs = Math.max(
        waitMs - Math.max(waitedMs, cutOffMs),
        Math.min(waitMs, CUT_OFF_WAIT_MS) - waitedMs,
      );
      if (leftMs <= 0 || isEnding(role.state)) throw this.refusal();
      const answer = this.#questions.latestAnswer;
      if (answer !== undefined && answer.question > earlierQuestions) {
        const { askedAt, index } = answer;
        if (await this.#reaches(index.position, leftMs, signal)) {
          this.#age.confirm({ at: askedAt, position: index.position, isAnswered: index.isSure });
          return index;
        }
        await sleep(clock, POLL_INTERVAL_MS, signal);
        earlierQuestions = this.#questions.count;
      } else {
        if (isAwaited()) step.noteWaitingRead();
        await this.#questions.askAndWait(this.#urlsToAsk(), signal);
      }
    }
    return undefined;
  }

  /** Without leases, only the primary is asked: an upstream of release 2.0 would answer with its own position. */
  #urlsToAsk(): readonly string[] {
    const { step, upstreamAddress } = this.shared;
    const primaryUrl = this.#routing.followedPrimaryUrl();
    if (primaryUrl === undefined) return [];
    return step.mayBeStale ? [upstreamAddress.url!, primaryUrl] : [primaryUrl];
  }

  async #renew(ageMsMax: number): Promise<void> {
    const isAwaited = (): boolean => this.#age.latest.sinceMs > URGENT_AFTER_MS;
    // The next renewal tries again. Reads and watches report a lasting failure.
    await this.#catchUp(ageMsMax, RENEWAL_WAIT_MS, { isAwaited }).catch(() => {});
    const at = instantOf(this.shared.clock);
    if (this.#passes(ALL_WRITES)) {
      this.#age.confirm({ at, position: this.#reads.visiblePosition(), isAnswered: false });
    }
  }

  /** Waits until the primary's answer covers `lsn`, or until this node, back in step, knows as much itself. */
  async #untilCovered(
    lsn: number,
    known: ReadIndex | undefined,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<StepDoubt | undefined> {
    const { clock, step } = this.shared;
    const endMs = clock.monotonicMs() + waitMs;
    const covers = (index: ReadIndex | undefined): boolean =>
      index !== undefined && lsn <= index.position.lsn;
    let index = known;
    while (!covers(index)) {
      index = await this.untilCurrent('current', endMs - clock.monotonicMs(), signal);
      if (covers(index)) break;
      if (index === undefined) {
        const lapse = await step.untilEverywhere(lsn, '');
        if (lapse === undefined && !step.mayBeStale) return step.doubt;
      }
      // After a crash, a replica may have a write that the primary lacks, and that no answer covers.
      if (clock.monotonicMs() >= endMs) throw this.refusal();
      await sleep(clock, POLL_INTERVAL_MS, signal);
    }
    return index!.isSure ? undefined : 'behind';
  }

  async #reaches(position: Position, waitMs: number, signal?: AbortSignal): Promise<boolean> {
    try {
      await this.#reads.waitFor(position, waitMs, signal);
      return true;
    } catch (error) {
      if (isShiplogError(error)) return false;
      throw error;
    }
  }
}
