/**
 * Piles up jobs of four libraries on a Valkey, copies them into a store, and lets each library's own calls work them off.
 * Calls that go job by job take a sample, and bulk calls do the rest. The tests print times, and assert only counts.
 */
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { eventually, pause } from '../../../support/cluster.ts';
import { RedisServer } from '../../../support/redis-server.ts';
import { requires } from '../../../support/requires.ts';
import { LOOP_DISK_REQUIREMENTS } from '../../../faults/torture/rig/loop-disk.ts';
import type { WritePath } from '../../write-paths.ts';
import { type Counts, LIBRARIES, type Library } from './libraries.ts';
import { LibraryProgram } from './library-program.ts';
import {
  type Store,
  type StoreOptions,
  startWithFullDisks,
  startWithFullQuota,
  startWithRoom,
} from './stores.ts';

const ROUNDS = {
  'with room': startWithRoom,
  'with full disks': startWithFullDisks,
  'with a full quota': startWithFullQuota,
  // This control uses up the source, so it comes last.
  'on Valkey': ({ source }: StoreOptions): Promise<Store> => Promise.resolve({ port: source!.port }),
};

export interface BacklogSuite {
  /** The number of jobs of each library, which is a multiple of 4. */
  readonly size: number;
  /** The number of jobs for each call that goes job by job. */
  readonly sample: number;
  readonly path: WritePath;
  readonly rounds: readonly (keyof typeof ROUNDS)[];
}

const TIMEOUT_MS = 3_600_000;
const GET_INTERVAL_MS = 20;

export function describeBacklog(suite: BacklogSuite): void {
  describe(`a backlog of ${suite.size} jobs in each library`, function () {
    this.timeout(TIMEOUT_MS);
    let source: RedisServer;

    before(async function () {
      requires(this, 'linux', 'sidekiq', 'php', 'celery', 'django-admin', 'valkey-server');
      source = await RedisServer.start([], 'valkey-server');
      for (const [database, { command }] of LIBRARIES.entries()) {
        await using program = new LibraryProgram(command(), source.port, database);
        await program.call('pile', suite.size);
      }
    });
    after(() => source?.[Symbol.asyncDispose]());

    for (const round of suite.rounds) {
      describe(round, () => {
        const resources = new AsyncDisposableStack();
        const programs: LibraryProgram[] = [];
        let store: Store;

        before(async function () {
          if (round === 'with full disks') requires(this, ...LOOP_DISK_REQUIREMENTS);
          store = await ROUNDS[round]({ ...suite, source, resources });
        });
        after(() => resources.disposeAsync());
        afterEach(function () {
          if (this.currentTest!.isFailed()) {
            console.log(store.logs?.().replaceAll(/.*"level":"info".*\n/g, '') ?? '');
          }
        });

        for (const [database, library] of LIBRARIES.entries()) {
          it(`is worked off by ${library.name}, which loses no job and leaves no key`, async () => {
            const program = resources.use(new LibraryProgram(library.command(), store.port, database));
            const sender = resources.use(new LibraryProgram(library.command(), store.port, database));
            const client = new Redis({ port: store.port, host: '127.0.0.1', db: database });
            resources.defer(() => client.disconnect());
            programs.push(sender);
            await workOff(library, { suite, store, program, sender, client });
            expect((await client.keys('*')).filter((key) => !library.ownKeys?.test(key))).to.deep.equal([]);
          });
        }

        it('takes new jobs afterwards', async () => {
          await store.limit?.empty();
          expect(programs).not.to.have.length(0);
          for (const program of programs) {
            // The last of the space may return a moment later.
            await eventually(
              () =>
                program.call('send', 2 * suite.size).then(
                  () => true,
                  () => false,
                ),
              60_000,
            );
          }
        });
      });
    }
  });
}

interface Dependencies {
  readonly suite: BacklogSuite;
  readonly store: Store;
  readonly program: LibraryProgram;
  /** This program takes no job, because a connection that has taken one may use the workers' reserve. */
  readonly sender: LibraryProgram;
  /** A second client, whose GETs run beside each step. */
  readonly client: Redis;
}

async function workOff(
  library: Library,
  { suite, store: { limit }, program, sender, client }: Dependencies,
): Promise<void> {
  const { size, sample } = suite;
  const states = Object.entries(library.shares);
  const counts: Counts = Object.fromEntries(states.map(([state, share]) => [state, share * size]));
  let nextNumber = size;

  /** Space may come back between the filling and the send, so a few jobs can get through. */
  async function isSenderRefused(): Promise<boolean> {
    await limit!.fill();
    try {
      await sender.call('send', (nextNumber += 1));
      counts[states[0]![0]]! += 1;
      return false;
    } catch (error) {
      if (!String(error).includes('outcome-unknown')) {
        expect(String(error)).to.include(limit!.code);
        return true;
      }
      // A slow disk or a handover makes the gateway repeat its request. If the repeat is refused, the first attempt may still count.
      const state = states[0]![0];
      const count = ((await program.call('count')) as Counts)[state]!;
      expect(count - counts[state]!, `the jobs that were added by ${String(error)}`).to.be.oneOf([0, 1]);
      counts[state] = count;
      return false;
    }
  }

  async function step(name: string, number: number, expected: (result: unknown) => void): Promise<void> {
    if (limit !== undefined) await eventually(isSenderRefused, 120_000);
    const { result, durationMs, longestGetMs } = await timeBesideGets(client, program.call(name, number));
    const call = number > 0 ? `${name} ${number}` : name;
    console.log(
      `${library.name} ${call}: ${Math.round(durationMs)} ms, longest GET ${Math.round(longestGetMs)} ms`,
    );
    expected(result);
    expect(await program.call('count'), `the jobs after ${call}`).to.deep.equal(counts);
    expect(program.loggedRefusals, `the errors of ${call}`).to.deep.equal([]);
  }

  expect(await program.call('count')).to.deep.equal(counts);
  await library.workOff({ counts, sample, step });
  expect(Math.max(...Object.values(counts)), 'the jobs that are left').to.equal(0);
}

async function timeBesideGets(
  client: Redis,
  work: Promise<unknown>,
): Promise<{ readonly result: unknown; readonly durationMs: number; readonly longestGetMs: number }> {
  const startMs = performance.now();
  let endMs: number | undefined;
  let longestGetMs = 0;
  const end = (): void => void (endMs = performance.now());
  work.then(end, end);
  for (;;) {
    const sentMs = performance.now();
    await client.get('beside');
    longestGetMs = Math.max(longestGetMs, performance.now() - sentMs);
    if (endMs !== undefined) return { result: await work, durationMs: endMs - startMs, longestGetMs };
    await pause(GET_INTERVAL_MS);
  }
}
