import { expect } from 'chai';
import { Command } from 'commander';
import { addConfigFlags, configInput } from '../../lib/cli/arguments/config-flags.ts';
import { planCluster, serveFlags } from '../../lib/cli/local-cluster/cluster-plan.ts';
import { boundsIn } from '../../lib/config/eviction-option.ts';
import { composeConfig } from '../../lib/config/load.ts';

const TEXTS = ['spare=1KiB,spare=30s,all', 'a=b%2C/=1KiB,all', 'all/=1.5MiB,async'];

describe('the option evict', () => {
  it('comes from repeated flags, a variable or a file', () => {
    const [node] = planCluster({ replicas: 0, port: 4455, dataDirectory: '/data', evict: TEXTS });
    const flags = addConfigFlags(new Command().exitOverride().option('--exit-with-parent'))
      .parse(serveFlags(node), { from: 'user' })
      .opts();
    for (const { values } of [
      composeConfig(configInput(flags, {}), undefined),
      composeConfig(configInput({}, { SHIPLOG_EVICT: TEXTS.join() }), undefined),
      composeConfig(configInput({}, {}), JSON.stringify({ evict: TEXTS })),
    ]) {
      expect(boundsIn(values.evict)).to.deep.equal([
        { prefix: 'spare', boundBytes: 1_024, evictsAll: true, sparedTtlMs: 30_000 },
        { prefix: 'a=b,/', boundBytes: 1_024, evictsAll: true },
        { prefix: 'all/', boundBytes: 1_572_864, evictsAll: false, isAsync: true },
      ]);
    }
  });

  it('takes a later flag as a bound if it has a size, and else as a suffix', () => {
    const words = ['a/=1GiB', 'async', 'spare=1KiB'].flatMap((text) => ['--evict', text]);
    const flags = addConfigFlags(new Command()).parse(words, { from: 'user' }).opts();
    const { values } = composeConfig(configInput(flags, {}), undefined);
    expect(values.evict).to.deep.equal(['a/=1GiB,async', 'spare=1KiB']);
  });

  for (const [evict, expected] of Object.entries({
    '=1GiB': 'a prefix of 1 to',
    'a/*=1GiB': 'no wildcard',
    'a/=1GiB,a/b/=1MiB': 'does not lie within that of a/=1GiB',
    'a/=1GiB,a/=2GiB': 'does not lie within',
    'lock/a=1GiB': 'locks are never evicted',
    'a/=2048': 'with its unit',
    'a/=0B': 'at least 1KiB',
    'a/=1GiB,spare=30': 'with its unit',
    'a/=1GiB,spare=1s,spare=2s': 'one spared time',
    'a/=1GiB,spare=200MiB,async': 'a time after spare=, not a size',
    'a/=1GiB,async=200MiB': 'any of ,all ,async and ,spare=TIME',
    'a/=1GiB,All=200MiB': 'any of ,all ,async and ,spare=TIME',
    'a/=1GiB;b/=1GiB': 'between bounds, not ";"',
    'a/=1GiB;async': 'between bounds, not ";"',
    'a/=1GiB|b/=1GiB': 'between bounds, not "|"',
    'a/=1GiB&b/=1GiB': 'between bounds, not "&"',
    'a/=2GB;b/=1GiB': 'between bounds, not ";"',
    'redis/1/=2GiB,async;redis/2/=1GiB': 'between bounds, not ";"',
    'a/=1GiB,async,All|b/=1GiB': 'between bounds, not "|"',
    'a/=1GiB,spare=30s,all+b/=1GiB': 'between bounds, not "+"',
    'a/=1GiB,all,spare=30s;b/=1GiB': 'between bounds, not ";"',
    'a/=1GiB,any': 'any of ,all ,async and ,spare=TIME',
  })) {
    it(`refuses ${evict}`, () => {
      expect(() => composeConfig({ environment: {}, flags: { evict } }, undefined)).to.throw(expected);
    });
  }
});
