import { expect } from 'chai';
import { EventEmitter } from 'node:events';
import { PassThrough } from 'node:stream';
import { WriteStream } from 'node:tty';
import { stripVTControlCharacters } from 'node:util';
import { takeStopSignals } from '../../../lib/daemon/process/stop-signals.ts';
import { readableBytes, readableDuration } from '../../../lib/base/readable-units.ts';
import { Terminal } from '../../../lib/cli/terminal/terminal.ts';
import type { Clock } from '../../../lib/env/time/clock.ts';
import { RealClock } from '../../../lib/env/time/real-clock.ts';

describe('Terminal', () => {
  function terminalOf(isTTY: boolean, variables: Readonly<Record<string, string>> = {}) {
    const said = { stdout: '', stderr: '' };
    const stream = (name: keyof typeof said) =>
      Object.assign(
        new PassThrough().on('data', (chunk) => (said[name] += String(chunk))),
        isTTY ? { isTTY, hasColors: (env: object) => WriteStream.prototype.hasColors(env) } : {},
      );
    const terminal = new Terminal({
      stdout: stream('stdout'),
      stderr: stream('stderr'),
      environment: { TERM: 'xterm', ...variables },
      clock: new RealClock(),
    });
    return { terminal, said };
  }

  it('escapes control characters in JSON, which keeps its meaning', () => {
    const value = { key: 'é\u009b\u202e\n' };
    for (const isTTY of [true, false]) {
      const { terminal, said } = terminalOf(isTTY);
      terminal.json(value);
      expect(said.stdout).to.include('"é\\u009b\\u202e\\n"');
      expect(JSON.parse(said.stdout)).to.deep.equal(value);
    }
  });

  describe('with 30 columns', () => {
    function print(use: (terminal: Terminal) => void, isTTY = true): string {
      let said = '';
      const stream = Object.assign(new PassThrough(), { isTTY, columns: 30, hasColors: () => isTTY });
      stream.on('data', (chunk) => (said += String(chunk)));
      use(new Terminal({ stdout: stream, stderr: stream, environment: {}, clock: new RealClock() }));
      return stripVTControlCharacters(said);
    }
    const message = 'none of these nodes is the primary, so writes fail';

    it('wraps a message between words, and counts no colour codes', () => {
      const wrapped = print((terminal) => terminal.fail(message));
      expect(wrapped).to.equal('shiplog: none of these nodes\nis the primary, so writes fail\n');
    });

    it('cuts a line by its columns, and between whole characters', () => {
      const fitted = (line: string): string => print((terminal) => terminal.write(terminal.fitted(line)));
      for (const line of ['a'.repeat(30), '日'.repeat(15), 'ệ'.repeat(30), 'e\u0301'.repeat(30)]) {
        expect(fitted(line)).to.equal(line);
      }
      expect(fitted('a'.repeat(31))).to.equal(`${'a'.repeat(29)}…`);
      expect(fitted('🇩🇪'.repeat(16))).to.equal(`${'🇩🇪'.repeat(14)}…`);
    });

    it('leaves a message whole in a pipe', () => {
      expect(print((terminal) => terminal.warn(message), false)).to.equal(`${message}\n`);
    });

    it('keeps a command on one line', () => {
      const command = 'shiplog import all.ndjson --skip 2499 --ack 1';
      expect(print((terminal) => terminal.warn(`go on with: ${command}`))).to.equal(
        `go on with:\n${command}\n`,
      );
      expect(print((terminal) => terminal.note(`run \`${command}\` now`))).to.equal(
        `run\n\`${command}\`\nnow\n`,
      );
    });

    it('fills the paragraphs of help, and leaves its examples', () => {
      const example = 'Examples:\n  $ shiplog status http://10.0.0.1:4455\n';
      const help = print((terminal) =>
        terminal.prose(`A table is CSV, or has tabs or some\nsemicolons.\n${example}`),
      );
      expect(help).to.equal(`A table is CSV, or has tabs or\nsome semicolons.\n${example}`);
    });
  });

  it('draws a table with colours on a terminal', () => {
    const { terminal, said } = terminalOf(true);
    terminal.table(['node'], [['primary']]);
    terminal.success('done');
    expect(said.stdout).to.include('│').and.to.include('\u001b[');
    expect(said.stderr).to.include('\u001b[32m✓');
  });

  for (const variables of [{ NO_COLOR: '1' }, { TERM: 'dumb' }] as Record<string, string>[]) {
    it(`leaves colours out with ${JSON.stringify(variables)}`, () => {
      const { terminal, said } = terminalOf(true, variables);
      terminal.table(['node'], [['primary']]);
      terminal.success('done');
      terminal.fail('not done');
      expect(said.stdout).to.include('primary');
      expect(said.stdout + said.stderr).to.not.include('\u001b');
    });
  }

  it('prints plain lines with tabs and JSON on one line where no terminal is', () => {
    const { terminal, said } = terminalOf(false);
    terminal.table(['node', 'url'], [['a\tb', '\u001b[2J']]);
    terminal.json({ a: [1] });
    expect(said.stdout).to.equal('node\turl\na\\u0009b\t\\u001b[2J\n{"a":[1]}\n');
    expect(said.stderr).to.equal('');
  });

  it('shows a bar with the given size, only on a terminal and only after a second', () => {
    let nowMs = 0;
    const said = { terminal: '', pipe: '' };
    const stream = (name: keyof typeof said) =>
      Object.assign(
        new PassThrough().on('data', (chunk) => (said[name] += String(chunk))),
        { isTTY: name === 'terminal', columns: 120 },
      );
    for (const name of ['terminal', 'pipe'] as const) {
      const clock = { monotonicMs: () => nowMs } as Clock;
      const bar = new Terminal({
        stdout: stream(name),
        stderr: stream(name),
        environment: {},
        clock,
      }).progress('export', (keys) => `${keys} keys`);
      nowMs = 0;
      bar.show(1, 10);
      expect(said[name]).to.equal('');
      nowMs = 1_000;
      bar.show(5, 10);
      bar.stop();
    }
    expect(said.terminal).to.match(/export .* of 10 keys/);
    expect(said.pipe).to.equal('');
  });

  it('estimates the remaining time from all progress so far, also right after the bar appears', () => {
    let nowMs = 0;
    const clock = { monotonicMs: () => nowMs } as unknown as Clock;
    let said = '';
    const stderr = Object.assign(new PassThrough(), { isTTY: true }).on(
      'data',
      (chunk) => (said += String(chunk)),
    );
    const bar = new Terminal({ stdout: new PassThrough(), stderr, environment: {}, clock }).progress(
      'restore',
    );
    nowMs = 2_000;
    bar.show(1, 4);
    bar.stop();
    expect(said).to.include('25% of 4 B, 6s to go');
  });

  it('names sizes and durations for people', () => {
    expect([0, 1023, 1024, 1536, 10 * 1024 ** 2, 250 * 1024 ** 3].map(readableBytes)).to.deep.equal([
      '0 B',
      '1023 B',
      '1.0 KiB',
      '1.5 KiB',
      '10.0 MiB',
      '250 GiB',
    ]);
    expect([0, 12.4, 999, 1_000, 61_000, 3_600_000, 90_061_000].map(readableDuration)).to.deep.equal([
      '0 ms',
      '12 ms',
      '999 ms',
      '1s',
      '1m 1s',
      '1h 0m',
      '1d 1h',
    ]);
  });
});

describe('stop signals', () => {
  it('ignore the echo of a signal, and stop at once at a later one', async () => {
    let nowMs = 0;
    const process = new EventEmitter();
    const signals = takeStopSignals(process, { monotonicMs: () => nowMs } as Clock);
    let insisted = false;
    void signals.stopNow.then(() => (insisted = true));
    process.emit('SIGINT', 'SIGINT');
    expect(await signals.stop).to.equal('SIGINT');
    nowMs = 300;
    process.emit('SIGTERM', 'SIGTERM');
    await new Promise(setImmediate);
    expect(insisted).to.equal(false);
    nowMs = 2_000;
    process.emit('SIGINT', 'SIGINT');
    expect(await signals.stopNow).to.equal('SIGINT');
  });
});
