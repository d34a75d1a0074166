import { expect } from 'chai';
import { EventEmitter } from 'node:events';
import { type NodeSignals, takeNodeSignals } from '../../../lib/daemon/process/node-signals.ts';
import { RealClock } from '../../../lib/env/time/real-clock.ts';

describe('the signals of a node', () => {
  let process: EventEmitter;
  let terminals: Set<number>;
  let reloads: number;
  let signals: NodeSignals;

  beforeEach(() => {
    process = new EventEmitter();
    reloads = 0;
    terminals = new Set([2]);
    signals = takeNodeSignals(process, {
      clock: new RealClock(),
      onReload: () => (reloads += 1),
      isTerminal: (descriptor) => terminals.has(descriptor),
    });
  });

  /** What it comes to, or `nothing`. */
  function outcome(): Promise<unknown> {
    return Promise.race([
      signals.stop,
      signals.killed.then(({ message }) => message),
      new Promise((resolve) => setImmediate(resolve, 'nothing')),
    ]);
  }

  for (const name of ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGPWR']) {
    it(`stop it at ${name}`, async () => {
      process.emit(name);
      expect(await outcome()).to.equal(name);
    });
  }

  it('reload the configuration at SIGHUP, as often as it comes', async () => {
    process.emit('SIGHUP');
    process.emit('SIGHUP');
    expect([await outcome(), reloads]).to.deep.equal(['nothing', 2]);
  });

  it('stop it at SIGHUP when its terminal was closed', async () => {
    terminals.clear();
    process.emit('SIGHUP');
    expect([await outcome(), reloads]).to.deep.equal(['SIGHUP', 0]);
  });

  it('do nothing at SIGUSR1 and SIGUSR2, but are taken: by default they end a process', async () => {
    expect([process.emit('SIGUSR1'), process.emit('SIGUSR2')]).to.deep.equal([true, true]);
    expect([await outcome(), reloads]).to.deep.equal(['nothing', 0]);
  });

  it('report a fatal signal by name', async () => {
    process.emit('SIGXCPU');
    expect(await outcome()).to.match(/SIGXCPU$/);
  });
});
