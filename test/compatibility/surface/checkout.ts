import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { load } from 'js-yaml';

export const WORKING_TREE = join(import.meta.dirname, '../../..');

/** The sources of a release, or the working tree. */
export class Checkout {
  readonly directory: string;
  /** The program that starts this checkout's nodes. */
  readonly launcher: string;

  constructor(directory: string, launcher = join(directory, 'bin/shiplog')) {
    this.directory = directory;
    this.launcher = launcher;
  }

  /** Imports the first of these paths that exists. Modules have moved between releases. */
  async import<Module>(...paths: readonly string[]): Promise<Module> {
    const file = paths.map((path) => join(this.directory, path)).find((path) => existsSync(path));
    if (file === undefined) {
      throw new Error(`${this.directory} has none of ${paths.join(', ')}: add the module's new path`);
    }
    return (await import(pathToFileURL(file).href)) as Module;
  }

  /** Parses a YAML or JSON file. Returns undefined if the release has no such file. */
  document(path: string): unknown {
    const file = join(this.directory, path);
    return existsSync(file) ? load(readFileSync(file, 'utf8')) : undefined;
  }
}
