/**
 * A client that counts: it adds 1 to a counter at some node, again and again. Most of its increments bear an
 * idempotency key, and are sent until they are answered, wherever the primary may be by then.
 */
import { ShiplogError, isShiplogError } from '../../../lib/base/errors.ts';
import type { IdempotentRequest } from '../../../lib/protocol/idempotency-record.ts';
import { type Position, parsePosition } from '../../../lib/protocol/position.ts';
import { errorFromProblem } from '../../../lib/protocol/problem.ts';
import type { Node } from '../../../lib/node/node.ts';
import { forwardBy } from '../../support/forward.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import type { CountRecord } from './checkers/counts.ts';
import { COUNTER_PREFIX } from './checkers/counts.ts';
import { Connection, type Outcome } from './connection.ts';
import type { World } from './world.ts';
import { executeSingle } from '../../support/execute.ts';

const COUNTERS = 3;
const TIMEOUTS_MS = [300, 1_000, 4_000] as const;

interface Counted {
  readonly position: Position;
  readonly count: string;
}

export class CountingClient {
  readonly records: CountRecord[] = [];
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #connection: Connection;

  constructor(world: World, name: string) {
    this.#world = world;
    this.#random = world.countRandom.fork();
    this.#connection = new Connection(world, `http://${name}`);
  }

  /** Ends when the last increment with a key is answered: everything has to heal for that. */
  async run(mayGoOn: () => boolean): Promise<void> {
    while (mayGoOn()) {
      await this.#increment();
      await this.#world.sleep(this.#world.plan.thinkMs * 2 * this.#random.uniform());
    }
  }

  async #increment(): Promise<void> {
    const key = `${COUNTER_PREFIX}${this.#random.below(COUNTERS)}`;
    const id = this.#random.chance(0.8) ? `i${this.#world.nextRecordId()}` : undefined;
    for (let attempts = 1; ; attempts += 1) {
      const answer = await this.#attempt(key, id);
      this.#world.counters.operations += 1;
      if (answer.kind === 'answered') {
        this.records.push({ key, outcome: 'ok', attempts, ...answer.value });
        return;
      }
      const isCertain =
        answer.kind === 'not-sent' ||
        (answer.kind === 'refused' && isShiplogError(answer.error) && answer.error.status === 503);
      if (id === undefined) {
        if (!isCertain) this.records.push({ key, outcome: 'unknown', attempts });
        return;
      }
      await this.#world.sleep(200 + this.#random.below(800));
    }
  }

  async #attempt(key: string, id: string | undefined): Promise<Outcome<Counted>> {
    const machine = this.#random.pick(this.#world.machines);
    const ack = this.#random.pick(['local', 'local', 1] as const);
    const outcome = await this.#connection.call(
      machine,
      (node) => increment(node, key, id, ack),
      this.#random.pick(TIMEOUTS_MS),
    );
    this.#world.trace.event(
      'counter',
      `${key} ${id ?? 'without a key'} ack=${ack} at ${machine.name}: ` +
        (outcome.kind === 'answered' ? outcome.value.count : outcome.kind),
    );
    return outcome;
  }
}

async function increment(
  node: Node,
  key: string,
  id: string | undefined,
  ack: 'local' | 1,
): Promise<Counted> {
  const route = await node.routing.writeRoute();
  if (route.kind === 'local') return await incrementHere(node, key, id, ack);
  if (route.kind === 'redirect') throw new ShiplogError('no-primary', 'no client follows redirects here');
  const request = {
    method: 'POST',
    target: `/incr/${encodeURIComponent(key)}?ack=${ack}`,
    headers: id === undefined ? {} : { 'idempotency-key': id },
  };
  const response = await forwardBy(node, route.primaryUrl, request, { ack });
  if (response === 'local') return await incrementHere(node, key, id, ack);
  if (response.status !== 200) throw errorFromProblem(response.status, response.body);
  const [count, again] = Buffer.from(response.body).toString('utf8').split(' ');
  // Then nobody knows what the answer was.
  if (count !== again) throw new Error('a bit has flipped on the way');
  return { position: parsePosition(response.headers['shiplog-position']!)!, count: count! };
}

/** What http/ makes of such a request on the primary. */
export async function incrementHere(
  node: Node,
  key: string,
  id: string | undefined,
  ack: 'local' | 1,
): Promise<Counted> {
  const request: IdempotentRequest | undefined =
    id === undefined
      ? undefined
      : { requestId: Buffer.from(id).toString('hex').padStart(32, '0'), fingerprint: '0'.repeat(16) };
  const result = await executeSingle(node.writes, { kind: 'increment', key, by: 1n }, {}, { ack }, request);
  if (result.outcome !== 'written' || result.position === null || result.count === undefined) {
    throw new Error(`an increment ended as ${JSON.stringify(result)}`);
  }
  return { position: result.position, count: result.count };
}
