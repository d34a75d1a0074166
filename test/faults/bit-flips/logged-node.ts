/**
 * A lone node in this process, with SQLite and HTTP, and the rows that its log implies. Those are the truth: a peer or
 * a repair would bring back any key whose delete the log lacks.
 *
 * The scan is turned off. The clock stands still, so no background task runs unless a call waits for a timer.
 */
import { setTimeout } from 'node:timers/promises';
import { createSandbox } from 'sinon';
import { loadConfig } from '../../../lib/config/load.ts';
import type { Config } from '../../../lib/config/schema.ts';
import { startServedNode } from '../../../lib/daemon/start-served-node.ts';
import type { Environment } from '../../../lib/env/environment.ts';
import { NO_TLS } from '../../../lib/env/network/tls-credentials.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { createRealEnvironment } from '../../../lib/env/real-environment.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import type { Node } from '../../../lib/node/node.ts';
import { compareKeys } from '../../../lib/protocol/key-order.ts';
import { operationsOf } from '../../../lib/protocol/operation-codec.ts';
import type { Batch } from '../../../lib/protocol/operation.ts';
import type { KeyedRow } from '../../../lib/protocol/row.ts';
import { Engine } from '../../../lib/storage/engine.ts';
import { DamagedTableError, TableDamage } from '../../../lib/storage/table/check/table-damage.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { SeededRandom } from '../../support/seeded-random.ts';

/** A call that takes longer is taken to wait for a timer. */
const PATIENCE_MS = 100;
const HANG_MS = 3_600_000;

type Served = Awaited<ReturnType<typeof startServedNode>>;

export interface LoggedNodeOptions {
  readonly directory: string;
  /** The rows that the directory's log implies. */
  readonly rows: readonly KeyedRow[];
  /** The node's clock starts this much later than a new `FakeClock`. */
  readonly laterMs: number;
}

export class LoggedNode implements AsyncDisposable {
  readonly served: Served;
  readonly engine: Engine;
  readonly config: Config;
  readonly environment: Environment & { readonly clock: FakeClock };
  readonly #rows: Map<string, KeyedRow>;
  /** No call can precede what the start finds. */
  readonly #damageAtStart: string | undefined;
  #sortedRows: readonly KeyedRow[] | undefined;

  static async start({ directory, rows, laterMs }: LoggedNodeOptions): Promise<LoggedNode> {
    const clock = FakeClock.withRealTurns();
    clock.jumpWall(laterMs);
    const environment = { ...createRealEnvironment(), clock, random: new SeededRandom(laterMs) };
    const flags = { dataDir: directory, host: '127.0.0.1', port: 0, scrubIntervalMs: 0, cacheBytes: 0 };
    const { values: config } = await loadConfig(environment.disk, { environment: {}, flags });
    const sandbox = createSandbox();
    const opening = sandbox.spy(Engine, 'open');
    try {
      const served = await startServedNode({
        config,
        environment,
        tokens: undefined,
        tls: NO_TLS,
        name: 'flipped',
        version: '0.0.0',
        logger: SILENT_LOGGER,
        variables: {},
      });
      return new LoggedNode(
        { served, engine: await opening.lastCall.returnValue, config, environment },
        rows,
      );
    } finally {
      sandbox.restore();
    }
  }

  private constructor(
    parts: Pick<LoggedNode, 'served' | 'engine' | 'config' | 'environment'>,
    rows: readonly KeyedRow[],
  ) {
    this.served = parts.served;
    this.engine = parts.engine;
    this.config = parts.config;
    this.environment = parts.environment;
    this.#rows = new Map(rows.map((row) => [row.key, row]));
    const { wal, store } = this.engine;
    this.#damageAtStart = store.damage.reason;
    const append = wal.append.bind(wal);
    wal.append = async (...group) => {
      const batches = await append(...group);
      for (const batch of batches) this.#noteLogged(batch);
      return batches;
    };
  }

  get node(): Node {
    return this.served.node;
  }

  /** Returns the rows that the log implies, in key order. */
  loggedRows(prefix = ''): KeyedRow[] {
    this.#sortedRows ??= [...this.#rows.values()].sort((one, other) => compareKeys(one.key, other.key));
    return this.#sortedRows.filter(({ key }) => key.startsWith(prefix));
  }

  /** Works like `loggedRows`, without those that have expired. */
  liveRows(prefix = ''): KeyedRow[] {
    const nowMs = this.environment.clock.wallMs();
    return this.loggedRows(prefix).filter(({ expiresAtMs }) => (expiresAtMs ?? Infinity) > nowMs);
  }

  async scan(): Promise<void> {
    while ((await this.engine.store.checkRows()) === undefined);
  }

  /** A node that knows of damage refuses much. Any call may be the first after a flip, so none may rely on that. */
  forgetDamage(): void {
    const damage = new TableDamage();
    if (this.#damageAtStart !== undefined) damage.note(new DamagedTableError(this.#damageAtStart));
    Object.assign(this.engine.store, { damage });
  }

  /** Lets time pass if the work does not end by itself, as when a gateway retries until its timeout. */
  async finish<Result>(work: Promise<Result>): Promise<Result> {
    await Promise.race([work, setTimeout(PATIENCE_MS, undefined, { ref: false })]);
    const { clock } = this.environment;
    const hang = sleep(clock, HANG_MS).then(() => Promise.reject(new Error('a call never ends')));
    return await clock.stepUntil(Promise.race([work, hang]), 500);
  }

  /** Waits for work that needs a transaction. A table that has met damage in one applies nothing more. */
  async unlessStuck(work: Promise<unknown>): Promise<void> {
    const { clock } = this.environment;
    const untilStuck = async (): Promise<void> => {
      while (this.engine.table.failure === undefined) await sleep(clock, 100);
    };
    await Promise.race([work, untilStuck()]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.finish(this.served.stop());
    await this.environment.transport.close();
  }

  #noteLogged(batch: Batch): void {
    this.#sortedRows = undefined;
    for (const [index, operation] of operationsOf(batch).entries()) {
      if (operation.kind === 'delete') this.#rows.delete(operation.key);
      if (operation.kind !== 'put') continue;
      const { key, value, expiresAtMs = null } = operation;
      this.#rows.set(key, { key, value, lsn: batch.firstLsn + index, expiresAtMs });
    }
  }
}
