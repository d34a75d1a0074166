/**
 * A client that makes a mistake below a new prefix, and undoes it a little later on whichever node is then
 * the primary. It repeats an interrupted undo, and writes one of the keys while the undo runs.
 */
import { executeBatch } from '../../../../lib/services/write-api.ts';
import type { Node } from '../../../../lib/node/node.ts';
import type { DataOperation } from '../../../../lib/protocol/operation.ts';
import type { Position } from '../../../../lib/protocol/position.ts';
import type { SeededRandom } from '../../../support/seeded-random.ts';
import { LATER_VALUE, UNDO_PREFIX, type UndoRecord } from '../checkers/undos.ts';
import { Connection, type Outcome } from '../connection.ts';
import { isProgramError } from '../simulated-machine.ts';
import type { World } from '../world.ts';

const AT_STEP = { ack: 'step' } as const;
const TIMEOUT_MS = 3_000;
const PAUSE_MS_MAX = 2_000;
const ATTEMPTS = 4;

export class UndoClient {
  readonly undos: UndoRecord[] = [];
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #connection: Connection;

  constructor(world: World) {
    this.#world = world;
    this.#random = world.random.fork();
    this.#connection = new Connection(world, 'http://c1');
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    for (let round = 1; mayGoOn(); round += 1) {
      await this.#errAndUndo(`${UNDO_PREFIX}${round}/`);
      await this.#pause();
    }
  }

  async #errAndUndo(prefix: string): Promise<void> {
    const put = (name: string, value: string): DataOperation => ({ kind: 'put', key: prefix + name, value });
    const to = await this.#write(put('changed', 'right'), put('deleted', 'right'));
    if (to === null) return;
    const until = await this.#write(put('changed', 'wrong'), put('added', 'wrong'), {
      kind: 'delete',
      key: `${prefix}deleted`,
    });
    if (until === null) return;
    const later = put(this.#random.pick(['changed', 'deleted', 'added']), LATER_VALUE);
    let isDone = false;
    for (let attempt = 0; attempt < ATTEMPTS && !isDone; attempt += 1) {
      await this.#pause();
      [isDone] = await Promise.all([this.#undo(prefix, to, until), this.#write(later)]);
    }
    if (isDone) this.#world.counters.undos += 1;
    this.undos.push({ prefix, to, until, isDone });
  }

  /** Returns null unless the batch was acknowledged. */
  async #write(...operations: readonly DataOperation[]): Promise<Position | null> {
    const batch = operations.map((operation) => ({ operation, condition: {} }));
    const outcome = await this.#call((node) => executeBatch(node.writes, batch, AT_STEP));
    return outcome.kind === 'answered' && outcome.value.outcome === 'written' ? outcome.value.position : null;
  }

  async #undo(prefix: string, to: Position, until: Position): Promise<boolean> {
    const leaving = new AbortController();
    const request = {
      range: { prefix },
      to: { kind: 'position', position: to },
      until: { kind: 'position', position: until },
      isDryRun: false,
      durability: AT_STEP,
      signal: leaving.signal,
    } as const;
    const outcome = await this.#call((node) => node.past.undo(request, () => Promise.resolve()));
    leaving.abort(new Error('the client has left'));
    this.#world.trace.event('undoer', `undo ${prefix}: ${outcome.kind}`);
    if (outcome.kind === 'refused' && isProgramError(outcome.error)) {
      this.#world.violate('program-error', `an undo failed: ${(outcome.error as Error).stack}`);
    }
    return outcome.kind === 'answered';
  }

  async #call<Value>(work: (node: Node) => Promise<Value>): Promise<Outcome<Value>> {
    const primaries = this.#world.machines.filter(({ node }) => node?.role === 'primary');
    if (primaries.length === 0) return { kind: 'not-sent' };
    return await this.#connection.call(this.#random.pick(primaries), work, TIMEOUT_MS);
  }

  #pause(): Promise<void> {
    return this.#world.sleep(this.#random.below(PAUSE_MS_MAX));
  }
}
