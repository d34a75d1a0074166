import { expect } from 'chai';
import { ShiplogError } from '../../lib/base/errors.ts';
import { remarksOnChecks } from '../../lib/cli/status/check-remarks.ts';
import { SILENT_LOGGER } from '../../lib/env/observe/logger.ts';
import type { LiveNodeOptions } from '../../lib/node/live-options.ts';
import { EVENT_FLAGS_SUFFIX } from '../../lib/protocol/gateway-setting.ts';
import type { Check } from '../../lib/protocol/check-document.ts';
import type { EvictionSlice } from '../../lib/storage/table/read/eviction-slice.ts';
import { typeMarkOf } from '../../lib/protocol/collection-mark.ts';
import { pageIdOf } from '../../lib/protocol/page-walk.ts';
import { formatPageIndex, pageKeyOf } from '../../lib/protocol/pages.ts';
import type { RequestedOperation } from '../../lib/protocol/requested-operation.ts';
import { boundsIn } from '../../lib/config/eviction-option.ts';
import { executeSingle } from '../support/execute.ts';
import type { Machine } from '../support/memory-cluster.ts';
import { UndoPair, del, engineOf, failureOf, put } from './past/undo-pair.ts';
import { onlyDeletes } from '../support/only-deletes.ts';

const LIVE = {
  readyLagMs: 5_000,
  forwardTimeoutMs: 5_000,
  queueBytesMax: 1 << 26,
  ackDefault: 'local',
  ackMinimum: 'local',
} as const;
const ROOT = 'k/set';
const LEAF_VALUE = 'v'.repeat(1_000);
const ORPHAN_VALUE = 'v'.repeat(3_000);
const indexOf = (page: string, height: number): string =>
  formatPageIndex({ entries: [[pageIdOf(page)]], height });
const INDEX_VALUE = indexOf(LEAF_VALUE, 1);
const LEAF = pageKeyOf(ROOT, pageIdOf(LEAF_VALUE));
const INDEX = pageKeyOf(ROOT, pageIdOf(INDEX_VALUE));

describe('eviction', () => {
  let pair: UndoPair;

  /** Returns the put of an entry that takes 100 bytes. */
  const entry = (key: string, ttlMs: number | null = 3_600_000): RequestedOperation =>
    put(key, 'v'.repeat(100 - key.length), ttlMs === null ? undefined : pair.clock.wallMs() + ttlMs);
  /** The later keys sort first, so that the order of keys is not that of writes. */
  const keysOf = (count: number): string[] => Array.from({ length: count }, (_, index) => `k/${99 - index}`);
  const fill = (count: number): Promise<void> => pair.write(...keysOf(count).map((key) => entry(key)));
  const present = (keys: readonly string[]): string[] =>
    keys.filter((key) => pair.replica.get(key) !== undefined);
  const bind = async (text: string, more: Partial<LiveNodeOptions> = {}): Promise<void> => {
    for (const { node } of pair.machines) node.reconfigure({ ...LIVE, bounds: boundsIn([text]), ...more });
    await pair.clock.advance(3_000);
  };
  const checkOf = ({ node }: Machine): Check | undefined =>
    node.report.status().checks.find(({ name }) => name === 'eviction');
  /** Runs `act` once, when the primary has found its victims and has not yet deleted them. */
  const afterScan = (act: () => unknown): void => {
    const { store } = engineOf(pair.primary);
    const scan = store.scan.bind(store);
    store.scan = async (name, request) => {
      const slice = await scan(name, request);
      if (name !== 'evictionSlice' || (slice as EvictionSlice).victims.length === 0) return slice;
      store.scan = scan;
      await act();
      return slice;
    };
  };

  beforeEach(async () => {
    pair = await UndoPair.start({ node: { live: LIVE } });
  });
  afterEach(() => pair.stopAll());

  it('spares a list or stream without a deadline that is older than its bound with ,all', async () => {
    const valueOf = (type: 'list' | 'stream' | 'set'): string => `${typeMarkOf(type)}[\n"job"\n]}`;
    await pair.write(
      ...(['list', 'stream', 'set'] as const).map((type) => put(`k/${type}`, valueOf(type))),
      put('k/timed', valueOf('list'), pair.clock.wallMs() + 3_600_000),
    );
    await fill(30);
    await bind('k/=2KiB,all');
    expect(present(['k/list', 'k/stream', 'k/set', 'k/timed'])).to.deep.equal(['k/list', 'k/stream']);
  });

  it("spares the Redis gateways' setting, under any prefix", async () => {
    const settings = ['k/', 'k/app/'].map((prefix) => prefix + EVENT_FLAGS_SUFFIX);
    await pair.write(...settings.map((key) => put(key, 'Ex')));
    await fill(30);
    await bind('k/=2KiB,all');
    expect(present([...settings, 'k/99'])).to.deep.equal(settings);
  });

  it('takes the oldest writes down to 95 %, once, and nothing outside the prefix', async () => {
    await pair.write(entry('k'), entry('k0'));
    await fill(30);
    await pair.write(entry('k/99'));
    pair.primary.get('k/98');
    await bind('k/=2000B');
    expect(present(['k', 'k0', ...keysOf(30)])).to.deep.equal(['k', 'k0', 'k/99', ...keysOf(30).slice(12)]);
    expect(pair.primary.node.report.status().bounds![0]).to.include({ usedBytes: 1_900, evictedKeys: 11 });
  });

  it('does not wait for a large transaction while writes outrun a bound', async () => {
    await bind('k/=2000B');
    await fill(60);
    await pair.clock.advance(200);
    expect(present(keysOf(60))).to.have.length(19);
  });

  it('takes nothing at the bound', async () => {
    await fill(20);
    await bind('k/=2000B');
    expect(present(keysOf(20))).to.have.length(20);
  });

  it('spares keys that end soon, and those without a deadline unless told otherwise', async () => {
    await pair.write(entry('k/soon', 300_000), entry('k/endless', null), entry('k/later', 320_000));
    await fill(30);
    await bind('k/=2000B');
    expect(present(['k/soon', 'k/endless', 'k/later'])).to.deep.equal(['k/soon', 'k/endless']);
    await bind('k/=1500B,all');
    expect(present(['k/soon', 'k/endless'])).to.deep.equal(['k/soon']);
  });

  it('spares keys only for the time that the bound names', async () => {
    await pair.write(entry('k/lock', 20_000), ...keysOf(30).map((key) => entry(key, 300_000)));
    await bind('k/=2000B,spare=30s');
    expect(present(['k/lock', ...keysOf(30)])).to.deep.equal(['k/lock', ...keysOf(30).slice(12)]);
  });

  it('leaves half of the bound to the other keys if the spared ones fill it, and says why', async () => {
    await fill(15);
    await pair.write(...keysOf(30).map((key) => entry(`${key}/short`, 300_000)));
    await bind('k/=2000B');
    expect(present(keysOf(15))).to.deep.equal(keysOf(15).slice(6));
    const { cause, remedy } = checkOf(pair.primary)!;
    expect(cause).to.include('end within 5m');
    expect(remedy).to.include('spare=').and.not.include(',all');
  });

  for (const [text, expected] of [
    ['redis/1=1MiB', /redis\/10\/.*other databases.*only redis\/1\/$/],
    ['cache=1MiB', /cache-old\//],
    ['cache/=2GiB:page/=1GiB', /whole text "cache\/=2GiB:page\/"/],
    ['session:=1MiB', /^$/],
  ] as const) {
    it(`says in the log and in status what ${text} covers, if that may surprise`, async () => {
      const logged: string[] = [];
      await pair.replica.stop();
      pair.replica.logger = { ...SILENT_LOGGER, warn: (message) => logged.push(message) };
      const node = await pair.replica.start({ live: { ...LIVE, bounds: boundsIn([text]) } });
      const { warnings } = remarksOnChecks([{ url: pair.replica.url, status: node.report.status() }]);
      for (const lines of [logged, warnings]) {
        expect(lines.filter((line) => line.startsWith('the bound ')).join()).to.match(expected);
      }
    });
  }

  it('never takes a lock', async () => {
    await pair.write(entry('lock/a'), put('large', 'v'.repeat(2_000)));
    await bind('l=1KiB,all');
    expect(present(['lock/a', 'large'])).to.deep.equal(['lock/a']);
  });

  it('fails its check while too little can go', async () => {
    await pair.write(...keysOf(30).map((key) => entry(key, null)));
    await bind('k/=2000B');
    expect(checkOf(pair.primary)!.cause).to.include('2.9 KiB under k/ may not be evicted');
    await bind('k/=2000B,all');
    expect(checkOf(pair.primary)!.verdict).to.equal('ok');
  });

  it("fails the check of a replica whose bounds are not the primary's", async () => {
    expect(checkOf(pair.replica)).to.equal(undefined);
    await bind('k/=2000B');
    expect(checkOf(pair.replica)!.verdict).to.equal('ok');
    for (const texts of [['k/=2000B,all'], ['k/=2000B,spare=1s'], []]) {
      pair.replica.node.reconfigure({ ...LIVE, bounds: boundsIn(texts) });
      expect(checkOf(pair.replica)!.cause).to.include("differ from the primary's");
    }
  });

  it('shares the meters with quotas', async () => {
    await pair.write(entry('q/1'));
    await fill(30);
    await bind('k/=2000B', { quotas: [{ name: 'team', prefixes: ['q/', 'k/'], quotaBytes: 9_000 }] });
    expect(pair.primary.node.report.status().quotas[0]!.usedBytes).to.equal(2_000);
  });

  it('stops when its bound is removed during a round', async () => {
    await fill(30);
    afterScan(() => pair.primary.node.reconfigure(LIVE));
    await bind('k/=2000B');
    expect(present(keysOf(30))).to.have.length(30);
  });

  it('goes on after a failover', async () => {
    await bind('k/=2000B');
    await pair.promote();
    await fill(30);
    await pair.clock.advance(3_000);
    expect(pair.primary.node.report.status().bounds![0]).to.include({ usedBytes: 1_900 });
  });

  it('goes on while the disk takes only deletes', async () => {
    await fill(30);
    const refusal = new ShiplogError('disk-full', 'the rest of the disk is left for deletes');
    engineOf(pair.primary).diskReserve.shortage = () => onlyDeletes(refusal);
    expect(await failureOf(pair.write(entry('k/new')))).to.equal(refusal);
    await bind('k/=2000B');
    expect(present(keysOf(30))).to.have.length(19);
  });

  it('is an expiry in the history, which an undo does not take back', async () => {
    await fill(30);
    const to = pair.now;
    await pair.write(entry('k/98', 1_000), del('k/70'));
    await pair.clock.advance(3_000);
    await bind('k/=2000B');
    expect((await pair.history({ key: 'k/99' })).entries[0]).to.include({ type: 'expire' });
    const { counts } = await pair.undo({ to });
    expect(counts).to.include({ restored: 2, expired: 9 });
    expect(['k/99', 'k/98', 'k/70'].filter((key) => pair.primary.get(key))).to.deep.equal(['k/98', 'k/70']);
  });

  describe('of a large collection', () => {
    const writeRoot = (): Promise<unknown> =>
      executeSingle(pair.primary.node.writes, put(ROOT, indexOf(INDEX_VALUE, 2)), {});

    beforeEach(async () => {
      await pair.write(put(LEAF, LEAF_VALUE), put(INDEX, INDEX_VALUE));
    });

    it('weighs the pages with the root, and removes them with it', async () => {
      await pair.clock.until(writeRoot());
      await fill(15);
      await bind('k/=2000B,all');
      expect(present([ROOT, INDEX, LEAF, ...keysOf(15)])).to.deep.equal(keysOf(15));
    });

    it('judges old pages by their new root', async () => {
      await fill(15);
      await pair.clock.until(writeRoot());
      await bind('k/=2000B,all');
      expect(present([ROOT, INDEX, LEAF, 'k/99'])).to.deep.equal([ROOT, INDEX, LEAF]);
    });

    for (const [when, act] of Object.entries({
      'is written': writeRoot,
      'is queued': (): void => void writeRoot(),
    })) {
      it(`keeps the pages if the root ${when} between the scan and the delete`, async () => {
        await pair.clock.until(writeRoot());
        await fill(15);
        afterScan(act);
        await bind('k/=2000B,all');
        expect(present([ROOT, INDEX, LEAF])).to.have.length(3);
      });
    }

    it('lets no live key go for orphans, with or without a root', async () => {
      await pair.clock.until(writeRoot());
      await pair.write(
        ...[ROOT, 'k/gone'].map((root) => put(pageKeyOf(root, pageIdOf(ORPHAN_VALUE)), ORPHAN_VALUE)),
      );
      await fill(5);
      await bind('k/=2000B,all');
      expect(present([ROOT, LEAF, ...keysOf(5)])).to.have.length(7);
      expect(checkOf(pair.primary)!.verdict).to.equal('ok');
    });

    it('leaves it whole after an undo, if it was written again meanwhile', async () => {
      await pair.clock.until(writeRoot());
      const to = pair.now;
      await bind('k/=1KiB,all');
      await bind('k/=1MiB,all');
      await pair.write(put(ROOT, 'small'));
      await pair.undo({ to });
      expect([ROOT, INDEX, LEAF].filter((key) => pair.primary.get(key))).to.have.length(3);
    });
  });
});
