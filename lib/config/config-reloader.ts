/** Reloads the configuration file when it changes, and applies the new options to the running node. */
import { isDeepStrictEqual } from 'node:util';
import { isShiplogError } from '../base/errors.ts';
import type { Clock } from '../env/time/clock.ts';
import type { Disk } from '../env/disk/disk.ts';
import { FileReloader, type Reading } from './file-reloader.ts';
import { type ConfigInput, composeConfig } from './load.ts';
import { type Config, OPTION_NAMES, type OptionName, contradictions, isLive } from './schema.ts';

export interface ConfigChange {
  /** The configuration that is in effect from now on. */
  readonly config: Config;
  /** The options that changed and took effect at once. */
  readonly applied: readonly OptionName[];
  /** The options that changed in the file, but take effect only after a restart. */
  readonly needsRestart: readonly OptionName[];
}

export interface ConfigReloaderOptions {
  readonly clock: Clock;
  readonly disk: Disk;
  /**
   * The configuration file's path, and the flags and environment variables that the node started with. The
   * flags and variables override the file after a reload too.
   */
  readonly input: ConfigInput & { readonly file: string };
  /** The configuration with which the node started. */
  readonly config: Config;
  readonly onChange: (change: ConfigChange) => void;
  /**
   * The reloader calls this once for each invalid version of the file. The node keeps its current
   * configuration.
   */
  readonly onInvalid: (error: Error) => void;
}

export class ConfigReloader {
  readonly #options: ConfigReloaderOptions;
  readonly #reloader: FileReloader;
  #config: Config;
  #lastNeedsRestart: readonly OptionName[] = [];

  constructor(options: ConfigReloaderOptions) {
    const { clock, disk, input, config } = options;
    this.#options = options;
    this.#config = config;
    this.#reloader = new FileReloader({
      clock,
      disk,
      file: input.file,
      onReading: (reading) => this.#take(reading),
    });
  }

  /** Returns the configuration that is in effect. */
  get config(): Config {
    return this.#config;
  }

  /**
   * Reads the file now. Errors in the file, and options that need a restart, are reported again even if they
   * were reported before.
   */
  reload(): Promise<void> {
    this.#lastNeedsRestart = [];
    return this.#reloader.reload();
  }

  close(): Promise<void> {
    return this.#reloader.close();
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
    const withValuesOf = (names: readonly OptionName[]): Config => ({
      ...this.#config,
      ...Object.fromEntries(names.map((name) => [name, loaded[name]])),
    });
    // The new values must fit the options that stay until a restart. For example, a file may drop the arbiter
    // and lower `ackDefault`, but the running node still has its arbiter.
    const live = changed.filter(isLive);
    const applied = contradictions(withValuesOf(live)).length === 0 ? live : [];
    const needsRestart = changed.filter((name) => !applied.includes(name));
    const isReportable = applied.length > 0 || !isDeepStrictEqual(needsRestart, this.#lastNeedsRestart);
    this.#lastNeedsRestart = needsRestart;
    if (!isReportable) return;
    this.#config = withValuesOf(applied);
    onChange({ config: this.#config, applied, needsRestart });
  }
}
