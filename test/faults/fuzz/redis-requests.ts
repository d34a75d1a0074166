/**
 * Requests to `POST /redis` and `GET /collection/KEY`: each gets an answer or a clear refusal, and none writes beyond
 * its token's prefix.
 */
import { expect } from 'chai';
import * as fc from 'fast-check';

import { ShiplogError } from '../../../lib/base/errors.ts';
import { HEAVY_COMMANDS } from '../../../lib/redis/primary/commands/batch-evaluator.ts';
import { DATA_COMMANDS } from '../../../lib/redis/evaluator/commands/data-commands.ts';
import { Grant } from '../../../lib/http/access/grant.ts';
import { collectionRequestOf } from '../../../lib/redis/routes/collection.ts';
import { Query } from '../../../lib/http/request/query.ts';
import { redisRequestIn } from '../../../lib/redis/routes/redis-request.ts';
import { documentOf, executeRedis } from '../../redis/primary/commands/redis-request.ts';
import { MemoryCluster } from '../../support/memory-cluster.ts';
import { type FuzzTarget, alwaysInTheEnd } from './fuzz-target.ts';
import { type Json, spoiledJson } from './spoiled.ts';
import { RedisSupport } from '../../../lib/redis/primary/redis-support.ts';

const GRANT = new Grant({ prefixes: ['db/'] });
/** The cluster's clock stands still while a thread works, so these requests keep to the main thread's commands. */
const NAMES = [...DATA_COMMANDS.keys()].filter((name) => !HEAVY_COMMANDS.has(name));

const word = fc.oneof(
  {
    arbitrary: fc.constantFrom(
      'a',
      'b',
      '',
      '0',
      '1',
      '-1',
      '2',
      '1e308',
      '9223372036854775807',
      'nan',
      '(1',
      '*',
    ),
    weight: 6,
  },
  {
    arbitrary: fc.constantFrom(
      'EX',
      'PXAT',
      'NX',
      'GET',
      'KEEPTTL',
      'INCR',
      'BYSCORE',
      'LIMIT',
      'WITHSCORES',
    ),
    weight: 2,
  },
  {
    arbitrary: fc.constantFrom('\xff\0', '\u4e00', '\ud800', '../x', 'x'.repeat(1_100), '~shiplog-long/'),
    weight: 1,
  },
  { arbitrary: fc.constantFrom('a\x01~shiplog-c7f3e19a-page-0', '~shiplog-c7f3e19a/hash\n{'), weight: 1 },
);
const command = fc
  .tuple(fc.constantFrom(...NAMES), fc.array(word, { minLength: 1, maxLength: 4 }))
  .map((parts) => parts.flat());
const SAMPLE = {
  ...documentOf([]),
  leafBytes: 32,
  collectionBytesMax: 4_096,
  scripts: ['return 1'],
  transactions: [{ commands: [['hset', 'a', 'b', 'c']], watched: [['b', null]], seed: 1, respVersion: 3 }],
} as const;
const documents = fc.oneof(
  spoiledJson([SAMPLE as unknown as Json]),
  fc.array(command, { minLength: 1, maxLength: 2 }).map((commands) => ({
    ...SAMPLE,
    transactions: [{ commands, watched: [], seed: 1, respVersion: 2 }],
  })),
);

/** With the sample's `leafBytes`, each of these collections has pages. */
const COLLECTIONS = [1, 2, 3, 4, 5, 6, 7, 8, 9].flatMap((number) => [
  `hset hash field-${number} value`,
  `sadd set member-${number}`,
  `zadd zset ${number} member-${number}`,
  `rpush list element-${number}`,
  `xadd stream ${number}-1 name value`,
]);
const reads = fc.tuple(
  fc.constantFrom('a', 'b', 'hash', 'set', 'zset', 'list', 'stream', `~shiplog-long/${'0'.repeat(64)}`),
  fc.record(
    {
      order: fc.constantFrom('stored', 'rising', 'falling', 'up'),
      limit: fc.constantFrom('1', '3', '100000', '100001', '0'),
      cursor: fc.oneof(word, fc.constantFrom('4', '4294967296', '3-1', '0-0', `${'9'.repeat(20)}-0`)),
      match: word,
    },
    { requiredKeys: [] },
  ),
);

function expectRefusal(error: unknown): void {
  expect(error, (error as Error).stack).to.be.instanceOf(ShiplogError);
  expect((error as ShiplogError).status, (error as Error).message).to.be.below(500);
}

export const redis: FuzzTarget = {
  name: 'redis',
  cases: 2_000,
  open: async () => {
    const { cluster, primary } = await MemoryCluster.pair();
    const { node } = primary;
    await cluster.clock.until(executeRedis(node, COLLECTIONS, { document: { leafBytes: SAMPLE.leafBytes } }));
    return {
      property: alwaysInTheEnd(fc.tuple(documents, reads), async ([json, [name, parameters]]) => {
        const bytes = Buffer.from(JSON.stringify(json) ?? '');
        try {
          const document = redisRequestIn({ bytes, start: 0, end: bytes.length });
          const { declined } = await cluster.clock.until(executeRedis(node, [], { document, grant: GRANT }));
          expect(declined).not.to.equal('failed');
        } catch (error) {
          expectRefusal(error);
        }
        try {
          const query = new Query(new URLSearchParams(parameters).toString());
          await RedisSupport.of(node).readCollection(`db/${name}`, collectionRequestOf(query));
        } catch (error) {
          expectRefusal(error);
        }
        expect(node.report.status().state, 'it goes on').to.equal('primary');
      }),
      close: async () => {
        const counts = [{}, { prefix: 'db/' }].map((range) =>
          node.reads.countKeys({ ...range, showsPages: true }),
        );
        const [all, own] = await cluster.clock.until(Promise.all(counts));
        await cluster.stopAll();
        expect(all!.count).to.equal(own!.count);
      },
    };
  },
};
