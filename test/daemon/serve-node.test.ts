import { expect } from 'chai';
import { mkdtemp, open, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { AccessToken } from '../../lib/protocol/access-token.ts';
import { ShiplogError } from '../../lib/base/errors.ts';
import { serveNode } from '../../lib/daemon/serve-node.ts';
import type { ServeInput, ServedNode } from '../../lib/daemon/served-node.ts';
import type { Config } from '../../lib/config/schema.ts';
import type { TlsCredentials } from '../../lib/env/network/tls-credentials.ts';
import { exitCodeOf } from '../../lib/cli/exit-codes.ts';
import { type TestContext, createTestContext, until } from '../cli/test-context.ts';

describe('serveNode', () => {
  let context: TestContext;
  let calls: string[];
  let applied: Config[];
  let appliedTokens: (readonly AccessToken[])[];
  let appliedTls: TlsCredentials[];
  let failed: PromiseWithResolvers<Error>;
  let input: ServeInput | undefined;
  let nowMs: number;

  beforeEach(() => {
    context = createTestContext();
    nowMs = 0;
    calls = [];
    applied = [];
    appliedTokens = [];
    appliedTls = [];
    failed = Promise.withResolvers();
  });

  const start = async (given: ServeInput): Promise<ServedNode> => {
    input = given;
    calls.push('start');
    return {
      url: 'http://127.0.0.1:4455',
      role: 'primary',
      applyConfig: (config) => applied.push(config),
      applyTokens: (tokens) => appliedTokens.push(tokens),
      applyTls: (credentials) => appliedTls.push(credentials),
      untilSuccessor: async (waitMsMax) => void calls.push(`wait ${waitMsMax}`),
      resign: async (timeoutMs) => void calls.push(`resign ${timeoutMs}`),
      stop: async () => void calls.push('stop'),
      failed: failed.promise,
      proveAlive: () => Promise.resolve(),
    };
  };

  function serve(
    flags: Readonly<Record<string, unknown>> = {},
    more: {
      file?: string;
      environment?: Readonly<Record<string, string>>;
      start?: (input: ServeInput) => Promise<ServedNode>;
    } = {},
  ): Promise<void> {
    return serveNode(context, {
      input: { file: more.file, environment: more.environment ?? {}, flags },
      start: more.start ?? start,
      hostName: 'host-7',
      pid: 1,
      exitCodeOf,
      parentPipe: context.stdin,
    });
  }

  const isReady = (): boolean => context.said.stdout.includes('listens at http://127.0.0.1:4455\n');

  it('says when the node is ready, and at SIGTERM hands over and stops it once', async () => {
    context.environment.clock.monotonicMs = () => nowMs;
    const serving = serve({ name: 'n1' });
    await until(isReady);
    expect(context.said.stdout).to.equal('n1 listens at http://127.0.0.1:4455\n');
    context.signal();
    await serving;
    expect(calls).to.deep.equal(['start', 'wait 8000', 'resign 8000', 'stop']);
    expect(context.exitCode).to.equal(undefined);
  });

  for (const [waitedMs, leftMs] of [
    [3_000, 5_000],
    [8_000, 4_000],
  ] as const) {
    it(`leaves the handover ${leftMs} ms after a wait of ${waitedMs} ms for the successor`, async () => {
      context.environment.clock.monotonicMs = () => nowMs;
      const untilSuccessor = async (): Promise<void> => void (nowMs += waitedMs);
      const serving = serve({}, { start: async (given) => ({ ...(await start(given)), untilSuccessor }) });
      await until(isReady);
      context.signal();
      await serving;
      expect(calls).to.deep.equal(['start', `resign ${leftMs}`, 'stop']);
    });
  }

  it('allows more time for the wait and the handover under systemd', async () => {
    await using socket = await open('/dev/null', 'w');
    // The position of a name tells its descriptor, counted from 3.
    const names = `${':'.repeat(socket.fd - 3)}notify`;
    context = createTestContext({ NOTIFY_SOCKET: '/dev/null', LISTEN_PID: '1', LISTEN_FDNAMES: names });
    const serving = serve();
    await until(isReady);
    context.signal();
    await serving;
    expect(calls).to.deep.equal(['start', 'wait 120000', 'resign 15000', 'stop']);
  });

  it('stops a node whose resignation hangs', async () => {
    const { clock } = context.environment;
    const setTimer = clock.setTimer.bind(clock);
    const resign = (): Promise<void> => new Promise(() => {});
    const serving = serve({}, { start: async (given) => ({ ...(await start(given)), resign }) });
    await until(isReady);
    clock.setTimer = (delayMs, callback) => setTimer(delayMs <= 8_000 ? 1 : delayMs, callback);
    context.signal();
    await serving;
    expect(calls).to.deep.equal(['start', 'wait 8000', 'stop']);
  });

  it('stops with the error of a node that fails while it waits for its successor', async () => {
    const untilSuccessor = (): Promise<void> => {
      failed.resolve(new Error('the disk is gone'));
      return new Promise(() => {});
    };
    const serving = serve({}, { start: async (given) => ({ ...(await start(given)), untilSuccessor }) });
    await until(isReady);
    context.signal();
    await serving;
    expect(calls).to.deep.equal(['start', 'stop']);
    expect(context.said.stderr).to.include('the disk is gone');
    expect(context.exitCode).not.to.equal(undefined);
  });

  it('names a node without a name after host and port', async () => {
    const serving = serve({ port: '4466' });
    await until(isReady);
    expect(input!.name).to.equal('host-7-4466');
    context.signal();
    await serving;
  });

  it('logs in one line the service variables that it ignores', async () => {
    const serving = serve(
      {},
      { environment: { SHIPLOG_PORT: 'tcp://10.96.0.7:4455', SHIPLOG_SERVICE_HOST: '10.96.0.7' } },
    );
    await until(isReady);
    expect(input!.config.port).to.equal(4455);
    context.signal();
    await serving;
    expect(
      context.said.stderr
        .split('\n')
        .filter((line) => line.includes('"variables":"SHIPLOG_PORT, SHIPLOG_SERVICE_HOST"')),
    ).to.have.lengthOf(1);
  });

  it('stops when the parent process closes the pipe', async () => {
    const serving = serve();
    await until(isReady);
    context.stdin.end();
    await serving;
    expect(calls).to.deep.equal(['start', 'stop']);
  });

  it('abandons a slow start when it is asked to stop', async () => {
    const serving = serve({}, { start: () => new Promise(() => {}) });
    context.signal();
    await serving.then(
      () => expect.fail('expected the process to end at once'),
      (error: Error) => expect(error.message).to.equal('exited at once: ok'),
    );
  });

  for (const [code, exitCode] of [
    ['data-directory-in-use', 68],
    ['log-damaged', 66],
    ['port-in-use', 69],
    ['data-directory-invalid', 70],
  ] as const) {
    it(`logs a start that fails with ${code} and exits with ${exitCode}`, async () => {
      await serve({}, { start: () => Promise.reject(new ShiplogError(code, 'what happened')) });
      expect(context.exitCode).to.equal(exitCode);
      expect(JSON.parse(context.said.stderr.split('\n')[0]!)).to.include({
        level: 'error',
        message: 'what happened',
      });
      expect(context.said.stdout).to.equal('');
    });
  }

  it('stops a node that can not go on, and exits with its reason', async () => {
    const serving = serve();
    await until(isReady);
    failed.resolve(new ShiplogError('log-poisoned', 'a sync failed'));
    await serving;
    expect(context.exitCode).to.equal(67);
    expect(calls).to.deep.equal(['start', 'stop']);
  });

  it('reports a failed disk if the file system turns read-only under a running node', async () => {
    const serving = serve();
    await until(isReady);
    failed.resolve(Object.assign(new Error('can not make promises.json.tmp'), { code: 'EROFS' }));
    await serving;
    expect(context.exitCode).to.equal(67);
  });

  it('reports a missing permission if the file system is read-only at the start', async () => {
    const error = Object.assign(new Error('can not make node.json.tmp'), { code: 'EROFS' });
    await serve({}, { start: () => Promise.reject(error) });
    expect(context.exitCode).to.equal(77);
  });

  it('stops a node that a signal ends, names that signal, and exits as after a failure', async () => {
    const serving = serve();
    await until(isReady);
    context.kill(new Error('ended by SIGXCPU'));
    await serving;
    expect(context.said.stderr).to.include('ended by SIGXCPU');
    expect(context.exitCode).to.equal(1);
    expect(calls).to.deep.equal(['start', 'stop']);
  });

  it('exits with the code of the first failure, even if the shutdown fails too', async () => {
    const stop = (): Promise<void> =>
      Promise.reject(Object.assign(new Error('can not remove a snapshot'), { code: 'EACCES' }));
    const serving = serve({}, { start: async (given) => ({ ...(await start(given)), stop }) });
    await until(isReady);
    failed.resolve(new ShiplogError('log-poisoned', 'a sync failed'));
    await serving;
    expect(context.exitCode).to.equal(67);
    expect(context.said.stderr).to.include('the node did not stop cleanly: can not remove a snapshot');
  });

  it('refuses a wrong option before it starts anything', async () => {
    const error = await serve({ port: 'x' }).then(
      () => undefined,
      (error: unknown) => error,
    );
    expect(error).to.be.instanceOf(ShiplogError).with.property('code', 'bad-flag');
    expect(calls).to.deep.equal([]);
  });

  it('hands the access tokens to the node, and others when their file changes', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'shiplog-serve-'));
    try {
      const tokenFile = join(directory, 'tokens');
      const [one, other] = ['1'.repeat(32), '2'.repeat(32)];
      await writeFile(tokenFile, `admin ${one}\n`);
      const serving = serve({ tokenFile });
      await until(isReady);
      expect(input!.tokens).to.deep.equal([{ scope: 'admin', secret: one }]);
      await writeFile(tokenFile, '');
      await until(() => context.said.stderr.includes('those that were valid stay valid'));
      expect(appliedTokens).to.deep.equal([]);
      await writeFile(tokenFile, `client-read ${other}\n`);
      await until(() => context.said.stderr.includes('the access tokens changed'));
      expect(appliedTokens).to.deep.equal([[{ scope: 'client-read', secret: other }]]);
      context.signal();
      await serving;
      expect(context.said.stderr).to.include('client-read 1').and.not.include(one).and.not.include(other);
    } finally {
      await rm(directory, { recursive: true });
    }
  });

  it('hands changes of the file to the node and the logger', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'shiplog-serve-'));
    try {
      const file = join(directory, 'node.json');
      await writeFile(file, '{}');
      const serving = serve({}, { file });
      await until(isReady);
      await writeFile(file, '{"readyLagMs": "1s", "port": 5000}');
      await until(() => applied.length > 0 && context.said.stderr.includes('needs a restart'));
      expect(applied[0]).to.include({ readyLagMs: 1_000, port: 4455 });
      await writeFile(file, '{"readyLagMs": "soon"}');
      const complaints = (): number => context.said.stderr.split('readyLagMs is \\"soon\\"').length - 1;
      await until(() => complaints() === 1);
      // Whoever asks for it hears again what is wrong.
      context.reload();
      await until(() => complaints() === 2);
      expect(context.said.stderr).to.include('"because":"SIGHUP"');
      context.signal();
      await serving;
      expect(applied).to.have.lengthOf(1);
    } finally {
      await rm(directory, { recursive: true });
    }
  });
});
