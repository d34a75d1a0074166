import { expect } from 'chai';
import { EventEmitter, once } from 'node:events';
import { mkdtemp, rename, rm, unlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ConfigInput, loadConfig } from '../../lib/config/load.ts';
import { type ConfigChange, ConfigReloader } from '../../lib/config/config-reloader.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import { RealDisk } from '../../lib/env/disk/real-disk.ts';

describe('ConfigReloader', () => {
  let directory: string;
  let file: string;
  let events: EventEmitter;
  let log: string[];
  let watch: ConfigReloader;

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-watch-'));
    file = join(directory, 'node.json');
    events = new EventEmitter();
    log = [];
    await writeFile(file, '{"logLevel": "info"}');
    await startWatch({});
  });
  afterEach(async () => {
    await watch.close();
    await rm(directory, { recursive: true });
  });

  it('applies live options and names those that need a restart', async () => {
    const changed = nextChange();
    await writeFile(file, '{"logLevel": "debug", "readyLagMs": "1s", "port": 4456}');
    const { applied, needsRestart, config } = await changed;
    expect(applied).to.have.members(['logLevel', 'readyLagMs']);
    expect(needsRestart).to.deep.equal(['port']);
    expect(config).to.include({ logLevel: 'debug', readyLagMs: 1_000, port: 4455 });
    expect(watch.config).to.equal(config);
  });

  it('does not lower the ack level below step while the running node has an arbiter', async () => {
    await watch.close();
    await writeFile(file, '{"arbiter": "file:///arbiter", "ackDefault": "step"}');
    await startWatch({});
    const changed = nextChange();
    await writeFile(file, '{"ackDefault": "local"}');
    const { needsRestart, config } = await changed;
    expect(needsRestart).to.have.members(['arbiter', 'ackDefault']);
    expect(config.ackDefault).to.equal('step');
  });

  it('sees a file that another one replaces', async () => {
    for (const level of ['debug', 'warn', 'error']) {
      const changed = nextChange();
      await writeFile(`${file}.new`, JSON.stringify({ logLevel: level }));
      await rename(`${file}.new`, file);
      expect((await changed).config.logLevel).to.equal(level);
    }
  });

  it('sees a file that is removed and written anew', async () => {
    const invalid = once(events, 'invalid');
    await unlink(file);
    expect(((await invalid) as [Error])[0].message).to.include(file);
    const changed = nextChange();
    await writeFile(file, '{"logLevel": "warn"}');
    expect((await changed).config.logLevel).to.equal('warn');
  });

  it('reports a wrong file once, and goes on with what it has', async () => {
    const invalid = once(events, 'invalid');
    await writeFile(file, '{"logLevel": "loud"}');
    expect(((await invalid) as [Error])[0].message).to.include('logLevel is "loud"');
    expect(watch.config.logLevel).to.equal('info');
    // The same content again is no news; the change after it is.
    await writeFile(file, '{"logLevel": "loud"}');
    const changed = nextChange();
    await writeFile(file, '{"logLevel": "error"}');
    await changed;
    expect(log).to.deep.equal(['invalid', 'change']);
  });

  it('reports nothing if the file changes but its values do not', async () => {
    await writeFile(file, '{ "port": 4455, "logLevel": "info" }');
    const changed = nextChange();
    // Long enough for the first content to be read by itself.
    await new Promise((resolve) => setTimeout(resolve, 400));
    await writeFile(file, '{"logLevel": "debug"}');
    await changed;
    expect(log).to.deep.equal(['change']);
  });

  it('leaves flags and environment stronger than the file', async () => {
    await watch.close();
    await startWatch({ flags: { logLevel: 'warn' } });
    const changed = nextChange();
    await writeFile(file, '{"logLevel": "debug", "readyLagMs": "2s"}');
    const { applied, config } = await changed;
    expect(applied).to.deep.equal(['readyLagMs']);
    expect(config.logLevel).to.equal('warn');
  });

  it('finds a change that was made before it began to watch', async () => {
    await watch.close();
    const input = { file, environment: {}, flags: {} };
    const { values: config } = await loadConfig(new RealDisk(), input);
    await writeFile(file, '{"logLevel": "error"}');
    const changed = nextChange();
    await startWatch({}, config);
    expect((await changed).config.logLevel).to.equal('error');
  });

  async function startWatch(more: Partial<ConfigInput>, started?: ConfigChange['config']): Promise<void> {
    const disk = new RealDisk();
    const input = { environment: {}, flags: {}, ...more, file };
    const config = started ?? (await loadConfig(disk, input)).values;
    watch = new ConfigReloader({
      clock: new RealClock(),
      disk,
      input,
      config,
      onChange: (change) => {
        log.push('change');
        events.emit('change', change);
      },
      onInvalid: (error) => {
        log.push('invalid');
        events.emit('invalid', error);
      },
    });
  }

  async function nextChange(): Promise<ConfigChange> {
    const [change] = (await once(events, 'change')) as [ConfigChange];
    return change;
  }
});
