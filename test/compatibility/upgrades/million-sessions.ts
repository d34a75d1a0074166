/** A million sessions with TTLs, and an application that renews them through a gateway. */
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { expect } from 'chai';
import { Wire } from '../../redis/wire.ts';
import type { Application } from './mixed-site.ts';

export const SESSION_COUNT = 1_000_000;
export const SESSION_PREFIX = 'redis/0/session:';

const CALLERS_PER_GATEWAY = 4;
const TTL_MINUTES_MAX = 12 * 24 * 60;

const numberOf = (session: number): string => String(session).padStart(7, '0');
const valueOf = (session: number, version: number): string => `${session}/${version}/`.padEnd(250, 'v');
const ttlMinutesOf = (session: number): number => 120 + ((session * 7_919) % TTL_MINUTES_MAX);

/** Returns the input of an import, with the first version of these sessions. */
export function importLines(first: number, count: number): string {
  const lineOf = (session: number): string =>
    JSON.stringify({
      key: SESSION_PREFIX + numberOf(session),
      value: valueOf(session, 0),
      ttl: `${ttlMinutesOf(session)}m`,
    });
  return Array.from({ length: count }, (_, index) => `${lineOf(first + index)}\n`).join('');
}

/** What the applications of all gateways know together. */
export class Sessions {
  /** The last acknowledged version of each session. */
  readonly #versions = new Uint32Array(SESSION_COUNT);
  readonly #inUse = new Set<number>();

  /** Reads a random session, and writes its next version. @throws for any error, and for a stale value. */
  async renewOne(wire: Wire): Promise<void> {
    let session;
    do session = Math.floor(Math.random() * SESSION_COUNT);
    while (this.#inUse.has(session));
    this.#inUse.add(session);
    const key = `session:${numberOf(session)}`;
    const version = this.#versions[session]!;
    expect(await wire.call('get', key)).to.equal(`$250 ${valueOf(session, version)}`);
    const ttl = String(60 * ttlMinutesOf(session + version));
    expect(await wire.call('set', key, valueOf(session, version + 1), 'ex', ttl)).to.equal('+OK');
    this.#versions[session] = version + 1;
    this.#inUse.delete(session);
  }

  /** Expects an export to have each session in its last version, and no other key. */
  async expectAllIn(exported: Readable, name: string): Promise<void> {
    let session = 0;
    for await (const line of createInterface({ input: exported })) {
      const { key, value, expires } = JSON.parse(line) as Record<string, string | undefined>;
      if (key === undefined) continue;
      const isRight =
        key === SESSION_PREFIX + numberOf(session) &&
        value === valueOf(session, this.#versions[session]!) &&
        expires !== undefined;
      if (!isRight) expect.fail(`${name} has ${line} in place of session ${session}`);
      session += 1;
    }
    expect(session).to.equal(SESSION_COUNT);
  }
}

/** Its callers renew sessions without a pause. They wait while their gateway is replaced. */
export class SessionApplication implements Application {
  readonly #gateway: number | string;
  readonly #sessions: Sessions;
  #callers: Promise<void>[] = [];
  #isRunning = false;
  #renewals = 0;
  #failure: Error | undefined;

  /** @param gateway is a port, or the path of a Unix socket. */
  constructor(gateway: number | string, sessions: Sessions) {
    this.#gateway = gateway;
    this.#sessions = sessions;
    this.#start();
  }

  get progress(): number {
    this.#requireNoFailure();
    return this.#renewals;
  }

  async during(replaceGateway: () => Promise<void>): Promise<void> {
    await this.stop();
    await replaceGateway();
    this.#start();
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#callers);
    this.#requireNoFailure();
  }

  #start(): void {
    this.#isRunning = true;
    this.#callers = Array.from({ length: CALLERS_PER_GATEWAY }, () =>
      this.#call().catch((error: unknown) => void (this.#failure ??= error as Error)),
    );
  }

  async #call(): Promise<void> {
    using wire = new Wire(this.#gateway);
    while (this.#isRunning) {
      await this.#sessions.renewOne(wire);
      this.#renewals += 1;
    }
  }

  #requireNoFailure(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }
}
