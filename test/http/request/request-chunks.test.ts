import type { IncomingMessage } from 'node:http';
import { PassThrough } from 'node:stream';
import { expect } from 'chai';

import type { ShiplogError } from '../../../lib/base/errors.ts';
import { KIB } from '../../../lib/base/limits.ts';
import type { Clock } from '../../../lib/env/time/clock.ts';
import { RequestChunks } from '../../../lib/http/request/request-chunks.ts';
import { FakeClock } from '../../support/fake-clock.ts';

const IDLE_MS = 1_000;
const LATE_MS = 250;
const CHUNK_INTERVAL_MS = 100;

describe('RequestChunks, on a busy server whose timers fire late', () => {
  it('cuts a slow body, although a byte always arrives before the timer', async () => {
    expect(await outcomeOf(singleBytes(30))).to.equal('body-timeout');
  });

  it('takes a body that catches up before the timer fires', async () => {
    expect(await outcomeOf([...singleBytes(11), KIB, ...singleBytes(5)])).to.equal('complete');
  });

  it('takes a body that ends before the timer fires', async () => {
    expect(await outcomeOf(singleBytes(11))).to.equal('complete');
  });
});

function singleBytes(count: number): number[] {
  return Array.from({ length: count }, () => 1);
}

async function outcomeOf(chunkSizes: readonly number[]): Promise<string> {
  const clock = new FakeClock();
  const lateClock: Clock = {
    monotonicMs: () => clock.monotonicMs(),
    wallMs: () => clock.wallMs(),
    sinceBootMs: () => clock.sinceBootMs(),
    defer: (callback) => clock.defer(callback),
    setTimer: (delayMs, callback) => clock.setTimer(delayMs + LATE_MS, callback),
  };
  const body = new PassThrough();
  const chunks = new RequestChunks(body as unknown as IncomingMessage, { clock: lateClock, idleMs: IDLE_MS });
  const read = async (): Promise<string> => ((await chunks.next()) === undefined ? 'complete' : read());
  const outcome = read().catch((error: ShiplogError) => error.code);
  for (const size of chunkSizes) {
    await clock.advance(CHUNK_INTERVAL_MS);
    body.write(Buffer.alloc(size));
  }
  body.end();
  return outcome;
}
