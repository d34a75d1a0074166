/**
 * The sessions of one client, which is their only writer. The client reads a session before it writes or
 * abandons it, so no later write hides a lost one.
 */
import { randomBytes, randomInt, randomUUID } from 'node:crypto';
import type { Redis } from 'ioredis';
import { SESSION_KINDS, SESSION_TTL_MS, type SessionKind } from './session-kinds.ts';
import type { Tally } from './tally.ts';

const ACTIVE_COUNT = 100;
const DATA_BYTES = 225;
const DAY_MS = 86_400_000;
/** The cluster's time may differ from the client's by this much. */
const CLOCK_MARGIN_MS = 2_000;

interface Session {
  readonly key: string;
  readonly kind: SessionKind;
  readonly data: string;
  /** The deadline lies between these two times. */
  readonly livesUntilMs: number;
  readonly isGoneAtMs: number;
}

export class Sessions {
  readonly #tally: Tally;
  /** Sessions take turns. One whose command has failed leaves the queue, and expires unwatched. */
  readonly #active: Session[] = [];
  readonly #abandoned: Session[] = [];

  constructor(tally: Tally) {
    this.#tally = tally;
  }

  /** Does what one request to an application would do. */
  async visit(redis: Redis): Promise<void> {
    const oldest = this.#abandoned[0];
    if (oldest !== undefined && oldest.isGoneAtMs < Date.now()) {
      await this.#check(redis, this.#abandoned.shift()!);
    }
    if (this.#active.length < ACTIVE_COUNT) {
      return this.#write(redis, `session:${randomUUID()}`, SESSION_KINDS[randomInt(SESSION_KINDS.length)]!);
    }
    const session = this.#active.shift()!;
    if (!(await this.#check(redis, session))) return;

    const percent = randomInt(100);
    if (percent < 10) this.#abandoned.push(session);
    else if (percent < 15) await this.#write(redis, session.key, session.kind);
    else if (percent < 30) await this.#renew(redis, session);
    else this.#active.push(session);
  }

  /** Keeps the active sessions for a day, so that the final checks have rows to compare. Returns their number. */
  async keepActive(redis: Redis): Promise<number> {
    let keptCount = 0;
    for (const session of this.#active) {
      if (await this.#check(redis, session)) keptCount += await redis.pexpire(session.key, DAY_MS);
    }
    return keptCount;
  }

  /** Reads a session, and judges the reply. Returns whether the session is there as it was written. */
  async #check(redis: Redis, { key, kind, data, livesUntilMs, isGoneAtMs }: Session): Promise<boolean> {
    const sentMs = Date.now();
    const found = await this.#tally.read(kind.read(redis, key));
    if (found === undefined) return false;
    if (found === null) {
      if (Date.now() < livesUntilMs) this.#tally.noteWrongReply(`${key} is gone before its deadline`);
    } else if (found !== data) {
      this.#tally.noteWrongReply(`${key} lacks its last acknowledged write`);
    } else if (sentMs > isGoneAtMs) {
      this.#tally.noteWrongReply(`${key} is still there after its deadline`);
    }
    return found === data;
  }

  async #write(redis: Redis, key: string, kind: SessionKind): Promise<void> {
    const data = randomBytes(DATA_BYTES).toString('base64');
    const sentMs = Date.now();
    const reply = await this.#tally.write(kind.write(redis, key, data));
    if (reply !== undefined) this.#active.push({ key, kind, data, ...deadlineOfWrite(sentMs) });
  }

  async #renew(redis: Redis, session: Session): Promise<void> {
    const sentMs = Date.now();
    const reply = await this.#tally.write(redis.pexpire(session.key, SESSION_TTL_MS));
    if (reply === 1) this.#active.push({ ...session, ...deadlineOfWrite(sentMs) });
    if (reply === 0 && Date.now() < session.livesUntilMs) {
      this.#tally.noteWrongReply(`${session.key} could not be renewed before its deadline`);
    }
  }
}

/** Returns the bounds for the deadline of a write that was answered just now. */
function deadlineOfWrite(sentMs: number): Pick<Session, 'livesUntilMs' | 'isGoneAtMs'> {
  return {
    livesUntilMs: sentMs + SESSION_TTL_MS - CLOCK_MARGIN_MS,
    isGoneAtMs: Date.now() + SESSION_TTL_MS + CLOCK_MARGIN_MS,
  };
}
