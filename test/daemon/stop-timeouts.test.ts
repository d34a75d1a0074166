import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { LIMITS } from '../../lib/base/limits.ts';
import { SystemdNotify } from '../../lib/daemon/process/systemd-notify.ts';
import { FakeClock } from '../support/fake-clock.ts';
import { until } from '../support/until.ts';

const PROJECT = join(import.meta.dirname, '../..');
const AFTER_WAIT_MS = LIMITS.resignationMs + LIMITS.cleanStopMs;

describe('the time that a stopping primary gets', () => {
  for (const [file, pattern] of [
    ['config/docker/compose.yaml', /stop_grace_period: (\d+)s/],
    ['docs/operate/containers.md', /--stop-timeout (\d+)/],
    ['config/helm/shiplog/templates/statefulset.yaml', /add \.Values\.shutdownDelaySeconds (\d+)/],
  ] as const) {
    it(`is enough in ${file} for the wait, the handover and a clean stop`, () => {
      const seconds = Number(pattern.exec(readFileSync(join(PROJECT, file), 'utf8'))?.[1]);
      expect(seconds * 1_000).to.be.above(LIMITS.successorWaitMs + AFTER_WAIT_MS);
    });
  }

  it('is extended under systemd for as long as the primary waits', async () => {
    using resources = new DisposableStack();
    const { clock, systemd, extensionsMs } = notifier(resources);
    const extension = systemd.extendTimeout();
    await clock.advance(3_500);
    await until(() => extensionsMs().length === 3);
    extension[Symbol.dispose]();
    await clock.advance(10_000);
    await systemd.stopping();

    expect(extensionsMs()).to.have.length(3);
    for (const ms of extensionsMs()) expect(ms).to.be.above(1_000 + AFTER_WAIT_MS);
  });
});

describe('the time that a starting node gets', () => {
  it('is extended under systemd from a migration on, until the node is ready', async () => {
    using resources = new DisposableStack();
    const { clock, systemd, extensionsMs } = notifier(resources);
    await clock.advance(5_000);
    systemd.migrating();
    systemd.migrating();
    await clock.advance(3_500);
    await until(() => extensionsMs().length === 3);
    await systemd.ready(
      () => 'primary',
      () => Promise.resolve(),
    );
    systemd.migrating();
    await clock.advance(10_000);
    await systemd.stopping();
    expect(extensionsMs()).to.have.length(3);
  });

  it('is not extended by the migration of a snapshot that a ready node has fetched', async () => {
    using resources = new DisposableStack();
    const { clock, systemd, extensionsMs } = notifier(resources);
    await systemd.ready(
      () => 'replica',
      () => Promise.resolve(),
    );
    systemd.migrating();
    await clock.advance(10_000);
    await systemd.stopping();
    expect(extensionsMs()).to.deep.equal([]);
  });
});

function notifier(resources: DisposableStack) {
  const directory = mkdtempSync(join(tmpdir(), 'shiplog-extension-'));
  resources.defer(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'messages');
  const descriptor = resources.adopt(openSync(file, 'a'), closeSync);
  // The position of a name tells its descriptor, counted from 3.
  const names = `${':'.repeat(descriptor - 3)}notify`;
  const variables = { NOTIFY_SOCKET: file, LISTEN_PID: '1', LISTEN_FDNAMES: names };
  const clock = new FakeClock();
  const systemd = new SystemdNotify({ clock, variables, pid: 1, onFailure: expect.fail });
  const messages = (): string => readFileSync(file, 'utf8');
  const extensionsMs = (): readonly number[] =>
    [...messages().matchAll(/EXTEND_TIMEOUT_USEC=(\d+)/g)].map(([, count]) => Number(count) / 1_000);
  return { clock, systemd, extensionsMs };
}
