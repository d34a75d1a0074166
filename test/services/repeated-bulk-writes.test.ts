import { Readable } from 'node:stream';
import { expect } from 'chai';
import type { Position } from '../../lib/protocol/position.ts';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';

const DURABILITY = { ack: 1, timeoutMs: 100 } as const;

const CALLS = {
  'an undo': ({ node }: Machine, position: Position) =>
    node.past.undo(
      {
        range: {},
        to: { kind: 'position', position },
        until: undefined,
        isDryRun: false,
        durability: DURABILITY,
        signal: new AbortController().signal,
      },
      () => Promise.resolve(),
    ),
  'a range delete': async ({ node }: Machine) => {
    await Readable.from(node.writes.deleteKeys({}, DURABILITY)).toArray();
  },
};

describe('a call that is repeated, and finds nothing left to write', () => {
  for (const [name, call] of Object.entries(CALLS)) {
    it(`waits until the replica has the first attempt: ${name}`, async () => {
      const { cluster, primary, replica } = await MemoryCluster.pair();
      const before = primary.node.reads.visiblePosition();
      await cluster.clock.until(primary.put('key', 'mistake'));
      await cluster.clock.advance(1_000);
      const attempt = (): Promise<string> =>
        cluster.clock.until(
          call(primary, before).then(
            () => 'done',
            (error: unknown) => (error as { code: string }).code,
          ),
        );

      cluster.network.partition(primary.url, replica.url);
      expect(await attempt()).to.equal('ack-timeout');
      expect(await attempt()).to.equal('ack-timeout');
      cluster.network.heal();
      expect(await attempt()).to.equal('done');
      expect(replica.get('key')).to.equal(undefined);
    });
  }
});
