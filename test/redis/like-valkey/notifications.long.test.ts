import { expect } from 'chai';
import { array, assert, asyncProperty, constantFrom, string, tuple } from 'fast-check';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { GatewayRig } from '../gateway-rig.ts';
import { Listener } from '../messages/listener.ts';
import { Wire } from '../wire.ts';
import { spawnValkey } from './valkey-process.ts';

const SETTING = 'notify-keyspace-events';
/** K is a key, V a value, and T a number of seconds that no earlier command has used. */
const COMMANDS = [
  'set K V',
  'set K V ex T',
  'set K V nx',
  'set K V xx ex T',
  'set K V keepttl',
  'set K V get',
  'setex K T V',
  'setnx K V',
  'getset K V',
  'mset a V b V',
  'msetnx a V b V',
  'getdel K',
  'getex K ex T',
  'getex K persist',
  'get K',
  'del K',
  'unlink a b',
  'expire K T',
  'expire K T nx',
  'expire K T gt',
  'persist K',
  'incr K',
  'decrby K 3',
  'incrbyfloat K 0.5',
  'append K V',
  'setrange K 1 V',
];
/** The log omits the long value when only its TTL changes. */
const VALUES = ['1', 'text', '\xff', '{"~shiplog-c7f3e19a/hash":', 'x'.repeat(300)];
/** The manual lists this difference. */
const CALLED_SET = /\b(incrby|incrbyfloat|append|setrange)\b/;

describe('keyspace notifications, beside those of Valkey', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());

  for (const path of ['primary', 'optimistic'] as const) {
    it(`are the same for random commands on strings, on the ${path} path`, async function () {
      requires(this, 'valkey-server');
      await using valkey = await spawnValkey(cluster.directory);
      await using rig = await GatewayRig.start(node, { path });
      using theirs = new Wire(valkey.port);
      using ourListener = await Listener.onEvents(rig.local.port, '__key*__:*');
      using theirListener = await Listener.onEvents(valkey.port, '__key*__:*');
      const onBoth = async (...argv: readonly string[]): Promise<void> => {
        expect(await rig.wire.call(...argv), argv.join(' ')).to.equal(await theirs.call(...argv));
      };
      let [seconds, eventCount] = [1_000, 0];
      const step = tuple(
        constantFrom(...COMMANDS),
        constantFrom('a', 'b', '\xc3\xa4'),
        constantFrom(...VALUES),
      );
      await assert(
        asyncProperty(
          constantFrom('KEA', 'KA', 'Eg', 'K$', 'A'),
          array(step, { minLength: 20 }),
          async (flags, steps) => {
            await onBoth('config', 'set', SETTING, flags);
            for (const [command, K, V] of steps) {
              const words: Record<string, string> = { K, V, T: String((seconds += 1_000)) };
              await onBoth(...command.split(' ').map((word) => words[word] ?? word));
              const expected = (await theirListener.events(theirs)).map((event) =>
                event.replace(CALLED_SET, 'set'),
              );
              expect(await ourListener.events(rig.wire), command).to.deep.equal(expected);
              eventCount += expected.length;
            }
          },
        ),
        { numRuns: 40, endOnFailure: true },
      );
      expect(eventCount).to.be.above(100);
      await assert(
        asyncProperty(string({ unit: constantFrom(...'AKEg$lshzxetdmn?'.split('')) }), async (flags) => {
          await onBoth('config', 'set', SETTING, flags);
          await onBoth('config', 'get', SETTING);
        }),
      );
    });
  }
});
