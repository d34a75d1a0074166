import { expect } from 'chai';
import { CodedError } from '../../../lib/base/coded-error.ts';
import { GatewayStats } from '../../../lib/redis/gateway/observe/gateway-stats.ts';
import { CircuitBreaker } from '../../../lib/redis/gateway/store/circuit-breaker.ts';
import { FakeClock } from '../../support/fake-clock.ts';

const FORBIDDEN = new CodedError('prefix-required', 'the token has other prefixes', { status: 403 });
const foreign = (status: number): CodedError =>
  new CodedError('peer-protocol', `HTTP ${status}`, { status: 502, extra: { status } });

/** Returns a breaker after one call has failed with `error`. Its probes fail with `probes.error`, if that is set. */
async function afterFailure(
  subject: 'reads' | 'writes',
  error: Error,
  probes: { error?: Error | undefined } = { error },
): Promise<{ breaker: CircuitBreaker; clock: FakeClock }> {
  const clock = new FakeClock();
  const log = { warn: () => {}, info: () => {} };
  const closed = new AbortController().signal;
  const probe = (): Promise<void> => (probes.error ? Promise.reject(probes.error) : Promise.resolve());
  const dependencies = { clock, log, stats: new GatewayStats(), timeoutMs: 15_000, closed };
  const breaker = new CircuitBreaker(subject, probe, dependencies);
  expect(await breaker.run(() => Promise.reject(error)).catch((thrown: unknown) => thrown)).to.equal(error);
  await clock.advance(1);
  return { breaker, clock };
}

describe("the gateway's circuit breaker", () => {
  for (const [fault, error] of Object.entries({
    'a wrong CA': new CodedError('bad-config', 'check the certificate'),
    'an unknown token': new CodedError('token-required', 'the token is unknown', { status: 401 }),
    'a token for other keys': FORBIDDEN,
    "a proxy's refusal": foreign(400),
  })) {
    it(`begins an outage at once for ${fault}, and ends it when that is mended`, async () => {
      const probes: { error?: Error | undefined } = { error };
      const { breaker, clock } = await afterFailure('reads', error, probes);
      expect(String(await breaker.check().catch(String))).to.include(`ERR ${error.code}`);
      probes.error = undefined;
      await clock.advance(300);
      expect(breaker.isAvailable).to.equal(true);
    });
  }

  for (const [fault, error] of Object.entries({
    'silent nodes': new CodedError('timeout', 'no answer', { status: 504 }),
    'a proxy without nodes': foreign(503),
    "a proxy's placeholder": foreign(404),
  })) {
    it(`waits a whole timeout for ${fault}`, async () => {
      const { breaker, clock } = await afterFailure('reads', error);
      await clock.advance(13_000);
      expect(breaker.isAvailable).to.equal(true);
      await clock.advance(2_000);
      expect(breaker.isAvailable).to.equal(false);
    });
  }

  it('begins no outage if the token lacks only the key of one call', async () => {
    const { breaker } = await afterFailure('reads', FORBIDDEN, {});
    expect(breaker.isAvailable).to.equal(true);
  });

  it('begins no outage of writes for a token that may only read', async () => {
    const { breaker, clock } = await afterFailure('writes', FORBIDDEN);
    breaker.probeIfIdle(0);
    await clock.advance(20_000);
    expect(breaker.isAvailable).to.equal(true);
  });
});
