/** Admits the requests that read the cluster's past, and opens the archive for them. */
import { ShiplogError, messageOf } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { HistoryDone } from '../protocol/history-document.ts';
import type { Engine } from '../storage/engine.ts';
import { KeyHistory } from './history/key-history.ts';
import { type UndoDependencies, UndoRun } from './undo/undo-run.ts';
import { ArchivedPast } from './past/archived-past.ts';
import type { HistoryListener, HistoryRequest, RunningUndo, UndoRequest } from './past/past-api.ts';
import { Past } from './past/past.ts';
import { Component } from '../cluster/component.ts';
import type { ServiceState } from './service-state.ts';

const RUNNING_MAX = { undos: LIMITS.undosMax, histories: LIMITS.historiesMax } as const;

/**
 * Both calls, and the work that they start, throw a ShiplogError with one of these codes:
 * - `bad-request`, `position-lost`: a moment is not in this node's past, or a wrong clock makes it ambiguous.
 * - `not-archived`: neither the archive nor the node's log reaches back to a moment.
 * - `archive-failed`, `archive-damaged`, `archive-key-needed`: the archive can't be read.
 * - `overloaded`: too many such calls are running.
 * - `not-ready`: the node serves no reads, or has replaced its data meanwhile.
 */
export class PastService extends Component<ServiceState> {
  readonly #writes: UndoDependencies['writes'];
  readonly #bytesMax: number;
  readonly #running = { undos: 0, histories: 0 };

  constructor(shared: ServiceState, writes: UndoDependencies['writes']) {
    super(shared);
    this.#writes = writes;
    this.#bytesMax = shared.node.pastBytesMax ?? LIMITS.pastBytesMax;
  }

  /**
   * Puts keys back to what they were at an earlier moment. This node has to be the primary. The call can also
   * fail with the codes of `WriteService.execute`. The keys that it has written until then stay written.
   * @param onBegun is called when the request has passed all checks. Nothing is written before it resolves.
   */
  async undo(request: UndoRequest, onBegun: (undo: RunningUndo) => Promise<void>): Promise<void> {
    const { clock, role } = this.shared;
    if (role.state !== 'primary') throw new ShiplogError('not-primary', 'this node is not the primary');
    this.#refuseIfReplaced(request);
    if (this.#writes.hasFills) await this.#writes.untilFlushed();
    await this.#withPast('undos', request.signal, async (past, engine) => {
      const dependencies = { past, engine, clock, writes: this.#writes, bytesMax: this.#bytesMax };
      const undo = await UndoRun.prepare(dependencies, request);
      await onBegun(undo);
      await undo.run();
    });
  }

  /** Passes the writes of a key to `listener`, newest first. */
  history(request: HistoryRequest, listener: HistoryListener): Promise<Omit<HistoryDone, 'type'>> {
    return this.#withPast('histories', request.signal, (past, { table }) =>
      new KeyHistory({ past, table, bytesMax: this.#bytesMax }, request, listener).list(),
    );
  }

  /** A primary that wakes up may not know of its successor yet. A position of that successor is no mistake of the caller. */
  #refuseIfReplaced({ to, until }: UndoRequest): void {
    const { node, step, readGate } = this.shared;
    if (node.arbiter === undefined || step.isInStep) return;
    const ownNumber = readGate.readableEngine().history.current?.number ?? 0;
    if (
      [to, until].some((moment) => moment?.kind === 'position' && moment.position.epochNumber > ownNumber)
    ) {
      throw new ShiplogError(
        'not-primary',
        'the undo names a later epoch, so another node may be the primary by now',
      );
    }
  }

  async #withPast<Result>(
    kind: keyof typeof RUNNING_MAX,
    signal: AbortSignal,
    work: (past: Past, engine: Engine) => Promise<Result>,
  ): Promise<Result> {
    const { clock, readGate } = this.shared;
    const engine = readGate.readableEngine();
    if (this.#running[kind] >= RUNNING_MAX[kind]) {
      throw new ShiplogError('overloaded', `this node is working on ${RUNNING_MAX[kind]} ${kind} already`);
    }
    this.#running[kind] += 1;
    try {
      const dispute = engine.timeOfDay.review();
      const { corrections } = engine.timeOfDay;
      const arrival = { headLsn: engine.visibleLsn, nowMs: engine.table.nowMs(), corrections, dispute };
      const archive = await this.#openArchive(engine, signal);
      return await work(new Past({ engine, clock, archive, signal, ...arrival }), engine);
    } catch (cause) {
      signal.throwIfAborted();
      if (this.shared.generation.engine === engine) throw cause;
      // The engine was closed under the request, so the original error only says that a file is gone.
      throw new ShiplogError('not-ready', 'this node replaced its data during the request', { cause });
    } finally {
      this.#running[kind] -= 1;
    }
  }

  async #openArchive(engine: Engine, signal: AbortSignal): Promise<ArchivedPast | undefined> {
    const { node, clock, logger } = this.shared;
    const store = node.archive?.store;
    if (store === undefined) return undefined;
    try {
      return await ArchivedPast.open({ store, clock, signal, engine });
    } catch (error) {
      if (signal.aborted || engine.wal.start.lsn > 0) throw error;
      logger.warn("the archive can't be read; this node's log has the whole past", {
        reason: messageOf(error),
      });
      return undefined;
    }
  }
}
