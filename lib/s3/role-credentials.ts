/**
 * Holds the temporary key of a role, and renews it in the background. Requests wait only for the first key,
 * so a slow provider never delays a failover. A key stays in use until there is a new one: the store decides
 * whether it has expired, since this machine's clock may be wrong.
 */
import { unlessAborted } from '../base/async/unless-aborted.ts';
import { messageOf } from '../base/errors.ts';
import { TransportError } from '../env/network/transport.ts';
import { quoteService } from '../env/network/whole-response.ts';
import { type Clock, type Timer, deadlineAfter } from '../env/time/clock.ts';
import type { RoleKey, RoleProvider } from './role-provider.ts';
import type { S3Credentials } from './s3-credentials.ts';

/** EC2 may offer the next key only five minutes before the end. This interval meets that with any clock. */
const RENEWAL_MS_MAX = 4 * 60_000;
const RENEWAL_MS_MIN = 10_000;
const FETCH_TIMEOUT_MS = 10_000;

export class RoleCredentials {
  readonly #clock: Clock;
  readonly #provider: RoleProvider;
  #key: RoleKey | undefined;
  #failure: string | undefined;
  #renewal: Promise<void> | undefined;
  #timer: Timer | undefined;
  #dueWallMs = 0;
  #isClosed = false;

  constructor(clock: Clock, provider: RoleProvider) {
    this.#clock = clock;
    this.#provider = provider;
  }

  /** @throws TransportError if the provider has never given a key. */
  async current(): Promise<S3Credentials> {
    if (this.#key === undefined) await this.#renew();
    // Timers stand still while a machine is suspended, but the key grows old.
    else if (this.#clock.wallMs() > this.#dueWallMs) void this.#renew();
    if (this.#key === undefined) throw new TransportError(this.#failure!, { mayHaveArrived: false });
    const { accessKeyId, secretAccessKey, sessionToken } = this.#key;
    return { accessKeyId, secretAccessKey, sessionToken, renewalFailure: this.#failure };
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #renew(): Promise<void> {
    this.#renewal ??= this.#replaceKey().then(() => {
      this.#renewal = undefined;
      if (!this.#isClosed) this.#schedule();
    });
    return this.#renewal;
  }

  async #replaceKey(): Promise<void> {
    const timeoutError = (): Error => new Error(`no answer for ${FETCH_TIMEOUT_MS / 1_000} s`);
    const { signal, cancel } = deadlineAfter(this.#clock, FETCH_TIMEOUT_MS, timeoutError);
    try {
      const key = await unlessAborted(this.#provider.fetchKey(signal), signal);
      signal.throwIfAborted();
      this.#key = key;
      this.#failure = undefined;
    } catch (error) {
      // The message of a SyntaxError quotes the answer, which may hold a key.
      const reason = error instanceof SyntaxError ? 'its answer is malformed' : messageOf(error);
      this.#failure = `${this.#provider.name} gives no key for a role: ${quoteService(reason, [])}`;
    } finally {
      cancel();
    }
  }

  #schedule(): void {
    const nowMs = this.#clock.wallMs();
    const leftMs = this.#failure === undefined ? (this.#key?.expiration?.getTime() || Infinity) - nowMs : 0;
    const delayMs = Math.min(Math.max(leftMs / 2, RENEWAL_MS_MIN), RENEWAL_MS_MAX);
    this.#dueWallMs = nowMs + delayMs;
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(delayMs, () => void this.#renew());
  }
}
