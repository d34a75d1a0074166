/** The clients that a world with an arbiter has beside the usual ones, and the verdict on what they saw. */
import { Lineages } from '../checkers/lineages.ts';
import { checkLocks } from '../../histories/locks.ts';
import { checkProtectedWrites } from '../checkers/protected-writes.ts';
import { checkUndos } from '../checkers/undos.ts';
import type { Violation } from '../../histories/history-record.ts';
import type { HistoryTruth } from '../history-truth.ts';
import { CachingGateways } from '../cache-leases/caching-gateways.ts';
import { Fillers } from '../gateways/fillers.ts';
import { ContendingGateways } from '../gateways/contending-gateways.ts';
import type { World } from '../world.ts';
import { FreshnessClients } from './freshness-clients.ts';
import { LockClient } from './lock-client.ts';
import { StampedReader } from './stamped-reader.ts';
import { UndoClient } from './undo-client.ts';

export class FailoverClients {
  readonly #world: World;
  readonly #readers: readonly StampedReader[];
  readonly #lockClients: readonly LockClient[];
  readonly #undoClients: readonly UndoClient[];
  #isStopping = false;
  #running: Promise<unknown> | undefined;

  constructor(world: World) {
    this.#world = world;
    const { readers = 0, lockClients = 0, undoes = false } = world.plan.arbiter ?? {};
    this.#readers = Array.from({ length: readers }, (_, index) => new StampedReader(world, `c${index + 1}`));
    this.#lockClients = Array.from(
      { length: lockClients },
      (_, index) => new LockClient(world, `c${index + 1}`),
    );
    this.#undoClients = undoes ? [new UndoClient(world)] : [];
  }

  start(): void {
    const { cachingGateways = 0, contendingGateways = 0, fills, judgesAge } = this.#world.plan;
    const clients = [
      ...this.#readers,
      ...this.#lockClients,
      ...this.#undoClients,
      ...(cachingGateways > 0 ? [new CachingGateways(this.#world, cachingGateways)] : []),
      ...(contendingGateways > 0 ? [new ContendingGateways(this.#world, contendingGateways)] : []),
      ...(fills === undefined ? [] : [new Fillers(this.#world)]),
      ...(judgesAge === true ? [new FreshnessClients(this.#world)] : []),
    ];
    this.#running = Promise.all(clients.map((client) => client.run(() => !this.#isStopping)));
  }

  /** Resolves when the clients have ended, and have left no lock behind. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#running;
    await this.#lockClients[0]?.clear();
  }

  judge(truth: HistoryTruth): readonly Violation[] {
    const { records, hasForced } = this.#world;
    const reads = this.#readers.flatMap(({ readsInStep }) => readsInStep);
    const undone = this.#undoClients.flatMap(({ undos }) => undos);
    return [
      ...(hasForced ? [] : checkUndos(undone, truth.log)),
      ...checkProtectedWrites(records, reads, new Lineages(truth)),
      ...(hasForced ? [] : checkLocks(this.#lockClients.flatMap(({ tenures }) => tenures))),
    ];
  }
}
