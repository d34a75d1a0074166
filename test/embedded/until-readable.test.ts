import { expect } from 'chai';
import type { EmbeddedNode } from '../../lib/embedded/embedded-node.ts';
import { untilReadable } from '../../lib/embedded/until-readable.ts';
import { messageOf } from '../../lib/base/errors.ts';
import { FakeClock } from '../support/fake-clock.ts';

describe('the wait for an embedded replica', () => {
  /** The node shows these tasks for three times the timeout, and is then ready. */
  function outcomeWith(tasks: readonly object[]): Promise<string> {
    const clock = new FakeClock();
    const readyMs = clock.monotonicMs() + 3_000;
    const report = {
      health: () => ({ ok: clock.monotonicMs() >= readyMs, reason: 'no data yet' }),
      status: () => ({ state: 'bootstrapping', tasks, upstream: null }),
    };
    const embedded = { node: { report }, environment: { clock } } as unknown as EmbeddedNode;
    return clock.until(untilReadable(embedded, 1_000).then(() => 'readable', messageOf));
  }

  it('ends if the download makes no progress', async () => {
    expect(await outcomeWith([{ doneBytes: 0, totalBytes: null }])).to.equal('no data yet');
  });

  it('outlasts the migration of a downloaded snapshot', async () => {
    expect(await outcomeWith([])).to.equal('readable');
  });
});
