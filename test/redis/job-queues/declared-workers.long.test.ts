/** Each job enqueues another one, which only a declared worker may do while the senders are refused. */
import { expect } from 'chai';
import { eventually } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { TestProcess } from '../../support/test-process.ts';
import { LOOP_DISK_REQUIREMENTS } from '../../faults/torture/rig/loop-disk.ts';
import { djangoPython } from '../gateway-process.ts';
import { type Store, startWithFullDisks, startWithFullQuota, startWithRoom } from './backlog/stores.ts';
import { linesOf } from './site.ts';

const JOB_COUNT = 12;
const PROGRESS_TIMEOUT_MS = 90_000;

/** One sender and one declared worker of a library. site.ts describes their programs. */
class Application {
  readonly #start: (role: string) => TestProcess;
  readonly #sender: TestProcess;
  #worker: TestProcess | undefined;
  #sendCount = 0;

  constructor(command: readonly string[], port: number, resources: AsyncDisposableStack) {
    this.#start = (role) => {
      const env = { ...process.env, ...(role === 'work' && { REDIS_USER: 'worker' }) };
      const options = { cwd: import.meta.dirname, stdio: 'pipe', env } as const;
      return resources.adopt(new TestProcess([...command, role, String(port)], options), (each) =>
        each.kill(),
      );
    };
    this.#sender = this.#start('send');
  }

  startWorker(): void {
    this.#worker = this.#start('work');
  }

  /** Returns the reason if the job is refused. */
  async send(delaySeconds = 0): Promise<string | undefined> {
    const id = `parent-${(this.#sendCount += 1)}`;
    this.#sender.child.stdin!.write(`${id} ${delaySeconds}\n`);
    await eventually(
      () => linesOf(this.#sender, 'sent|failed').length === this.#sendCount,
      PROGRESS_TIMEOUT_MS,
    ).catch(() => {
      const { child, isRunning, output } = this.#sender;
      expect.fail(`${child.spawnargs.join(' ')} ${isRunning ? 'hangs' : 'has ended'} at ${id}:\n${output}`);
    });
    return linesOf(this.#sender, `failed ${id}`)[0];
  }

  /** Every second job goes through the library's scheduler. */
  async sendBacklog(): Promise<void> {
    for (let count = 0; count < JOB_COUNT; count += 1) expect(await this.send(count % 2)).to.equal(undefined);
  }

  async expectAllJobsToRun(): Promise<void> {
    const worker = this.#worker!;
    const ids = linesOf(this.#sender, 'sent').flatMap((id) => [id, id.replace('parent', 'child')]);
    const missingIds = (): string[] => ids.filter((id) => !linesOf(worker, 'ran').includes(id));
    const hasFailed = (): boolean => !worker.isRunning || /\bERR\b/.test(worker.output);
    const report = (): string =>
      `${worker.child.spawnargs.join(' ')} lacks [${missingIds().join()}]:\n${worker.output}`;
    await eventually(() => hasFailed() || missingIds().length === 0, PROGRESS_TIMEOUT_MS).catch(() =>
      expect.fail(report()),
    );
    expect(hasFailed(), report()).to.equal(false);
  }
}

describe('declared workers of Sidekiq, BullMQ, Laravel, Celery and Messenger, on the gateway of their senders', function () {
  this.timeout(600_000);
  let resources: AsyncDisposableStack | undefined;
  let applications: readonly Application[];

  before(function () {
    requires(this, 'linux', 'sidekiq', 'php', 'celery', 'django-admin');
  });
  afterEach(() => resources?.disposeAsync());

  function start(startStore: typeof startWithRoom): Promise<Store> {
    resources = new AsyncDisposableStack();
    return startStore({ size: 800, path: 'primary', resources, preload: sendBacklogs });
  }

  async function sendBacklogs(port: number): Promise<void> {
    applications = [
      ['ruby', 'sidekiq_site.rb'],
      [process.execPath, 'bullmq-site.ts'],
      ['php', 'laravel_site.php'],
      [djangoPython(), 'celery_site.py'],
      ['php', 'messenger_site.php'],
    ].map((command) => new Application(command, port, resources!));
    await inEach((application) => application.sendBacklog());
  }

  const inEach = (work: (application: Application) => Promise<unknown>): Promise<unknown> =>
    Promise.all(applications.map(work));

  it('lose no job in an outage, in which the senders are refused', async () => {
    const { nodes } = await start(startWithRoom);
    for (const application of applications) application.startWorker();
    await inEach((application) => application.expectAllJobsToRun());
    await inEach((application) => application.sendBacklog());
    for (const node of nodes!) node.signal('SIGSTOP');
    await inEach(async (application) => expect(await application.send()).to.be.a('string'));
    for (const node of nodes!) node.thaw();
    await inEach((application) => application.expectAllJobsToRun());
  });

  for (const [where, startStore, requirements] of [
    ['at a full quota', startWithFullQuota, []],
    ['on full disks', startWithFullDisks, LOOP_DISK_REQUIREMENTS],
  ] as const) {
    it(`start and lose no job ${where}, where the senders are refused`, async function () {
      requires(this, ...requirements);
      const limit = (await start(startStore)).limit!;
      // Space may come back between the filling and the send, so a few jobs can get through.
      const untilRefused = (application: Application): Promise<unknown> =>
        eventually(async () => {
          await limit.fill();
          return (await application.send())?.includes(limit.code) === true;
        }, PROGRESS_TIMEOUT_MS);
      for (const application of applications) {
        await untilRefused(application);
        application.startWorker();
        await application.expectAllJobsToRun();
        await untilRefused(application);
      }
    });
  }
});
