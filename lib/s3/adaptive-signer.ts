/**
 * Signs the requests to one store, and learns from its refusals what time the store has. A refused request has
 * had no effect, so it is safe to send again.
 */
import type { WholeResponse } from '../env/network/whole-response.ts';
import type { Clock } from '../env/time/clock.ts';
import type { S3Credentials } from './s3-credentials.ts';
import { type UnsignedRequest, signedHeaders } from './s3-signature.ts';

type Send = (headers: Record<string, string>) => Promise<WholeResponse>;

/** Stores differ in their tolerance and in their error codes, so any refusal at this distance counts. */
const SKEW_MS_MAX = 4 * 60_000;

export class AdaptiveSigner {
  readonly #clock: Clock;
  readonly #region: string;
  #storeAheadMs = 0;

  constructor(clock: Clock, region: string) {
    this.#clock = clock;
    this.#region = region;
  }

  /** Calls `send` with signed headers, and again if the response shows that the clocks differ. */
  async send(request: UnsignedRequest, credentials: S3Credentials, send: Send): Promise<WholeResponse> {
    const sendAt = (wallMs: number): Promise<WholeResponse> =>
      send(signedHeaders(request, { credentials, region: this.#region, wallMs }));
    const signedMs = this.#clock.wallMs() + this.#storeAheadMs;
    const response = await sendAt(signedMs);
    const storeMs = Date.parse(response.headers['date'] ?? '');
    const isSkewed = isRefusal(response) && Math.abs(storeMs - signedMs) > SKEW_MS_MAX;
    if (!isSkewed) return response;
    this.#storeAheadMs = storeMs - this.#clock.wallMs();
    return sendAt(storeMs);
  }
}

/** Returns true for the statuses with which stores refuse a signature or a key. */
export function isRefusal({ status }: WholeResponse): boolean {
  return status === 400 || status === 401 || status === 403;
}
