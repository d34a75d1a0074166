/**
 * Reads and writes the arbiter's second entry. A process that has just started puts a challenge there, and a
 * node that knows better replaces it with an objection. A primary that stops leaves a note there. The leader record
 * can't carry these messages, because a newer record would fence a live primary. All methods throw if the arbiter
 * does not answer in time.
 */
import * as v from 'valibot';
import { ID, WHOLE_NUMBER, validated } from '../../base/schema.ts';
import { randomId } from '../../env/random.ts';
import { MEMBER_NAME } from '../membership/member-list.ts';
import type { LeaderRecordRegisterOptions } from './leader-record-register.ts';

const REASON_LENGTH_MAX = 500;
/** Other nodes may write the entry at the same moment, so a test of the arbiter has several attempts. */
const ATTEMPTS_MAX = 3;

const CHALLENGE = v.object({
  kind: v.literal('challenge'),
  nonce: ID,
  clusterId: ID,
  name: v.pipe(v.string(), v.regex(MEMBER_NAME)),
  epochNumber: WHOLE_NUMBER,
  /** The end of the challenger's log, or null if all members follow it and the log still grows. */
  endLsn: v.nullable(WHOLE_NUMBER),
});

const STOP_NOTE = v.object({
  kind: v.literal('stop'),
  /** The nonce of the leader record under which the primary has stopped. */
  nonce: ID,
  /** The end of its log. */
  lsn: WHOLE_NUMBER,
  chain: WHOLE_NUMBER,
});

const MESSAGE = v.variant('kind', [
  CHALLENGE,
  STOP_NOTE,
  v.object({
    kind: v.literal('objection'),
    /** The nonce of the challenge. */
    nonce: ID,
    reason: v.pipe(v.string(), v.maxLength(REASON_LENGTH_MAX)),
  }),
  v.object({ kind: v.literal('test'), nonce: ID }),
]);

export type Challenge = v.InferOutput<typeof CHALLENGE>;
export type StopNote = v.InferOutput<typeof STOP_NOTE>;
export type ProbeMessage = v.InferOutput<typeof MESSAGE>;

export interface ProbeReading {
  readonly version: string | null;
  /** This is undefined if the entry is absent, or holds some other text. */
  readonly message: ProbeMessage | undefined;
}

export class ProbeEntry {
  readonly #options: Pick<LeaderRecordRegisterOptions, 'arbiter' | 'environment' | 'calls'>;
  /** The latest challenge, and when this node first read it. */
  #seen: { readonly nonce: string; readonly seenMs: number } | undefined;

  constructor(options: Pick<LeaderRecordRegisterOptions, 'arbiter' | 'environment' | 'calls'>) {
    this.#options = options;
  }

  async read(): Promise<ProbeReading> {
    const { arbiter, calls } = this.#options;
    const stored = await calls.run((signal) => arbiter.probe.read(signal));
    const message = validated(v.pipe(v.string(), v.parseJson(), MESSAGE), stored?.text);
    if (message?.kind === 'challenge' && message.nonce !== this.#seen?.nonce) {
      this.#seen = { nonce: message.nonce, seenMs: this.#options.environment.clock.monotonicMs() };
    }
    return { version: stored?.version ?? null, message };
  }

  /** Stores a message. Returns false if the entry has changed since it was read. */
  async replace({ version }: ProbeReading, message: ProbeMessage): Promise<boolean> {
    const { arbiter, calls } = this.#options;
    const result = await calls.run((signal) =>
      arbiter.probe.compareAndSwap(version, JSON.stringify(message), signal),
    );
    return result.kind === 'swapped';
  }

  /** Resolves once the arbiter has taken a write of this node. */
  async testWrite(): Promise<void> {
    const nonce = randomId(this.#options.environment.random);
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      if (await this.replace(await this.read(), { kind: 'test', nonce })) return;
    }
    throw new Error('its probe entry keeps changing');
  }

  /**
   * Writes the entry again, with the message that it holds. It leaves a challenge alone for `quietMs`, because
   * the write could win a race against an objection, and so delay that until the challenge has passed.
   * @returns false if it has left the entry alone, or has lost a race.
   */
  async rewrite(quietMs: number): Promise<boolean> {
    const { clock, random } = this.#options.environment;
    const entry = await this.read();
    if (entry.message?.kind === 'challenge' && clock.monotonicMs() - this.#seen!.seenMs < quietMs) {
      return false;
    }
    // Readers ignore the field `probe`. It makes the text new, because equal texts have equal versions.
    const nonce = randomId(random);
    const message = { ...(entry.message ?? { kind: 'test' as const, nonce }), probe: nonce };
    return this.replace(entry, message);
  }
}
