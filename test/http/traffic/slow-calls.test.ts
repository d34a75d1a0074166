import { expect } from 'chai';
import { type LogFields, SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { SlowCalls } from '../../../lib/http/traffic/slow-calls.ts';
import { FakeClock } from '../../support/fake-clock.ts';

const CALL = { call: 'set', key: 'k', token: null, address: null, status: 200, phases: { queueMs: 0 } };

describe('SlowCalls', () => {
  it("logs a key's folder and hash, and keeps the whole key for an admin", () => {
    const keys: unknown[] = [];
    const slow = new SlowCalls(new FakeClock(), {
      ...SILENT_LOGGER,
      info: (_, fields) => void keys.push(fields!['key']),
    });
    slow.log({ ...CALL, key: 'session/abc', durationMs: 300 });
    expect(keys.join()).to.match(/^session\/#[\da-f]{8}$/);
    expect(slow.latest[0]!.key).to.equal('session/abc');
  });

  it('logs few of many, never skips a much slower one, and says how many it has skipped', async () => {
    const clock = new FakeClock();
    const lines: (LogFields | undefined)[] = [];
    const slow = new SlowCalls(clock, { ...SILENT_LOGGER, info: (_, fields) => void lines.push(fields) });
    const note = (durationMs: number): void => {
      if (slow.admit(durationMs)) slow.log({ ...CALL, durationMs });
    };
    for (let index = 0; index < 1_000; index += 1) note(300);
    note(3_000);
    expect(lines).to.have.length(6);
    expect(lines.at(-1)).to.include({ durationMs: 3_000, skippedBefore: 995 });
    for (let index = 0; index < 60; index += 1) {
      await clock.advance(10_000);
      note(300);
    }
    expect([slow.count, lines.length, slow.latest.length]).to.deep.equal([1_061, 66, 50]);
  });
});
