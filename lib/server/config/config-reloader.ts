/** Takes over changes of the configuration file while the node runs. */
import { isDeepStrictEqual } from 'node:util';
import { isShiplogError } from '../../base/errors.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { FileReloader, type Reading } from './file-reloader.ts';
import { type ConfigInput, composeConfig } from './load.ts';
import { type Config, OPTION_NAMES, type OptionName, isLive } from './schema.ts';

export interface ConfigChange {
  /** What the node runs with from now on. */
  readonly config: Config;
  /** Options that changed and are in effect. */
  readonly applied: readonly OptionName[];
  /** Options whose value in the file is another than the one the node was started with. */
  readonly needsRestart: readonly OptionName[];
}

export interface ConfigReloaderOptions {
  readonly clock: Clock;
  readonly disk: Disk;
  /** As at start: flags and environment stay stronger than the file. */
  readonly input: ConfigInput & { readonly file: string };
  /** What the node was started with. */
  readonly config: Config;
  readonly onChange: (change: ConfigChange) => void;
  /** The file is wrong now: the node goes on with what it has. Called once for each wrong content. */
  readonly onInvalid: (error: Error) => void;
}

export class ConfigReloader {
  readonly #options: ConfigReloaderOptions;
  readonly #watch: FileReloader;
  #config: Config;
  #lastNeedsRestart: readonly OptionName[] = [];

  constructor(options: ConfigReloaderOptions) {
    const { clock, disk, input, config } = options;
    this.#options = options;
    this.#config = config;
    this.#watch = new FileReloader({
      clock,
      disk,
      file: input.file,
      onReading: (reading) => this.#take(reading),
    });
  }

  /** What the node runs with. */
  get config(): Config {
    return this.#config;
  }

  /** Reads the file now, and says again what is wrong there or needs a restart. */
  reload(): void {
    this.#lastNeedsRestart = [];
    this.#watch.reload();
  }

  close(): Promise<void> {
    return this.#watch.close();
  }

  #take(reading: Reading): void {
    const { input, onChange, onInvalid } = this.#options;
    if ('error' in reading) {
      onInvalid(reading.error);
      return;
    }

    let loaded: Config;
    try {
      loaded = composeConfig(input, reading.text).values;
    } catch (error) {
      if (!isShiplogError(error, 'bad-config')) throw error;
      onInvalid(error);
      return;
    }

    const isChanged = (name: OptionName): boolean => !isDeepStrictEqual(loaded[name], this.#config[name]);
    const changed = OPTION_NAMES.filter(isChanged);
    const applied = changed.filter(isLive);
    const needsRestart = changed.filter((name) => !isLive(name));
    const isNews = applied.length > 0 || !isDeepStrictEqual(needsRestart, this.#lastNeedsRestart);
    this.#lastNeedsRestart = needsRestart;
    if (!isNews) return;
    this.#config = { ...this.#config, ...Object.fromEntries(applied.map((name) => [name, loaded[name]])) };
    onChange({ config: this.#config, applied, needsRestart });
  }
}
