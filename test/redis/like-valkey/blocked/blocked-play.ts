/**
 * Plays a round on both sides. After each step, Valkey says which clients are still blocked. The next step waits until
 * the others have their replies, and the primary has a registered waiter for each that is left.
 */
import { pause } from '../../../support/cluster.ts';
import { encodeCommand } from '../../wire.ts';
import type { TwinServers, TwinWires } from '../twin-servers.ts';
import { ALL_KEYS, type Argv, type BlockStep, type BlockedStep } from './blocked-round.ts';

const WAIT_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 2;
const READS: Readonly<Record<string, (key: string) => Argv>> = {
  '+list': (key) => ['lrange', key, '0', '-1'],
  '+zset': (key) => ['zrange', key, '0', '-1', 'withscores'],
  '+stream': (key) => ['xrange', key, '-', '+'],
};

interface Waiter extends BlockStep {
  readonly name: string;
  readonly wires: TwinWires;
  readonly valkeyId: string;
  readonly replies: { own?: string; valkey?: string };
}

class Difference extends Error {}

export class BlockedPlay {
  /** Counts the clients that have got a reply after they had blocked. */
  wokenCount = 0;
  readonly #servers: TwinServers;
  readonly #story: string[] = [];
  #waiters: Waiter[] = [];

  constructor(servers: TwinServers) {
    this.#servers = servers;
  }

  /** Returns the story up to the first difference, if there is one. */
  async play(steps: readonly BlockedStep[]): Promise<string | undefined> {
    try {
      await this.#send(0, [['del', ...ALL_KEYS]]);
      for (const [index, step] of steps.entries()) {
        await this.#take(step, `client ${index}`);
        await this.#settle();
      }
      for (const waiter of this.#waiters) this.#hangUp(waiter);
      await this.#settle();
      for (const key of ALL_KEYS) {
        const [type] = await this.#send(0, [['type', key]]);
        const read = READS[type!.trim()];
        if (read !== undefined) await this.#send(0, [read(key)]);
      }
      return undefined;
    } catch (error) {
      if (!(error instanceof Difference)) throw error;
      return [...this.#story, error.message].join('\n');
    }
  }

  async #take(step: BlockedStep, name: string): Promise<void> {
    if (step.kind === 'block') await this.#block(step, name);
    else if (step.kind === 'send') await this.#send(step.gateway, step.commands);
    else if (this.#waiters.length > 0) {
      this.#hangUp(this.#waiters[Math.floor(step.share * this.#waiters.length)]!);
    }
  }

  async #block(step: BlockStep, name: string): Promise<void> {
    const wires = this.#servers.connect(step.gateway);
    await Promise.all([wires.own, wires.valkey].map((wire) => wire.call('hello', `${step.version}`)));
    const valkeyId = (await wires.valkey.call('client', 'id')).slice(1);
    const waiter: Waiter = { ...step, name, wires, valkeyId, replies: {} };
    this.#story.push(`${name}, gateway ${step.gateway}, RESP${step.version}: ${step.argv.join(' ')}`);
    this.#waiters.push(waiter);
    for (const side of ['own', 'valkey'] as const) {
      wires[side].socket.write(encodeCommand(step.argv));
      // A client that hangs up gets no reply.
      wires[side].take(1).then(
        ([reply]) => (waiter.replies[side] = reply!),
        () => {},
      );
    }
    await until(
      () => `Valkey has not taken the command of ${name}`,
      async () => waiter.replies.valkey !== undefined || (await this.#blockedAtValkey()).has(valkeyId),
    );
    // This client has not blocked, so its reply does not count.
    if (waiter.replies.valkey !== undefined) this.wokenCount -= 1;
  }

  async #send(gateway: number, commands: readonly Argv[]): Promise<string[]> {
    const wires = this.#servers.wires[gateway]!;
    const text = commands.map((argv) => (argv[0] === 'eval' ? argv.with(1, 'SCRIPT') : argv).join(' '));
    const [own, valkey] = await Promise.all([wires.own.pipeline(commands), wires.valkey.pipeline(commands)]);
    this.#compare(`gateway ${gateway}: ${text.join(' | ')}`, own.join(''), valkey.join(''));
    return own;
  }

  #hangUp(waiter: Waiter): void {
    this.#story.push(`${waiter.name} hangs up`);
    this.#drop(waiter);
  }

  async #settle(): Promise<void> {
    const blockedIds = await this.#blockedAtValkey();
    for (const waiter of this.#waiters.filter(({ valkeyId }) => !blockedIds.has(valkeyId))) {
      const { name, replies } = waiter;
      await until(
        () => `${name} has no reply, but Valkey's is ${shown(replies.valkey ?? 'missing')}`,
        () => replies.own !== undefined && replies.valkey !== undefined,
      );
      this.#compare(`  ${name}`, replies.own!, replies.valkey!);
      this.#drop(waiter);
      this.wokenCount += 1;
    }
    const expected = this.#expectedCounts();
    let found: string;
    await until(
      () => `the sides differ in who is blocked: got ${found}, expected ${expected}`,
      async () => {
        const early = this.#waiters.find(({ replies }) => replies.own !== undefined);
        if (early !== undefined) {
          throw new Difference(
            `${early.name} has got ${shown(early.replies.own!)}, but is blocked at Valkey`,
          );
        }
        return (found = await this.#counts()) === expected;
      },
    );
  }

  /** The XREADs of one gateway share a registration if they have the same arguments. */
  #expectedCounts(): string {
    const waiters = this.#waiters;
    const registrations = waiters.map(({ name, gateway, argv }) =>
      argv[0] === 'xread' ? `${gateway} ${argv.join()}` : name,
    );
    return describeCounts(new Set(registrations).size, waiters.length, waiters.length);
  }

  async #counts(): Promise<string> {
    const [registrationCount, ownCount, valkeyIds] = await Promise.all([
      this.#servers.registrationCount(),
      this.#servers.blockedClientCount(),
      this.#blockedAtValkey(),
    ]);
    return describeCounts(registrationCount, ownCount, valkeyIds.size);
  }

  async #blockedAtValkey(): Promise<ReadonlySet<string>> {
    const clients = await this.#servers.wires[0]!.valkey.call('client', 'list');
    return new Set(clients.matchAll(/\bid=(\d+) .* flags=b /g).map(([, id]) => id!));
  }

  #compare(subject: string, own: string, valkey: string): void {
    this.#story.push(`${subject} → ${shown(own)}`);
    if (own !== valkey) throw new Difference(`Valkey's reply is ${shown(valkey)}`);
  }

  #drop(waiter: Waiter): void {
    waiter.wires.own[Symbol.dispose]();
    waiter.wires.valkey[Symbol.dispose]();
    this.#waiters = this.#waiters.filter((each) => each !== waiter);
  }
}

async function until(complaint: () => string, isDone: () => boolean | Promise<boolean>): Promise<void> {
  const endMs = performance.now() + WAIT_TIMEOUT_MS;
  while (!(await isDone())) {
    if (performance.now() > endMs) throw new Difference(complaint());
    await pause(POLL_INTERVAL_MS);
  }
}

function describeCounts(registrationCount: number, ownCount: number, valkeyCount: number): string {
  return `${registrationCount} places for ${ownCount} clients, and ${valkeyCount} clients at Valkey`;
}

function shown(reply: string): string {
  return reply.replaceAll('\r\n', ' ').trimEnd();
}
