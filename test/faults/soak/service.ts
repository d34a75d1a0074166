import { readFileSync, readdirSync } from 'node:fs';
import type { Site } from '../../integration/init/site.ts';

/** A node or a gateway, which runs as a unit on a machine of its own. */
export class Service {
  readonly name: string;
  readonly address: string;
  readonly #unit: string;
  readonly #site: Site;

  constructor(site: Site, { name, address, unit }: { name: string; address: string; unit: string }) {
    this.name = name;
    this.address = address;
    this.#unit = `${unit}.service`;
    this.#site = site;
  }

  /** The id that the process has on its own machine. */
  get pid(): number {
    return Number(readFileSync(this.path(`/run/units/${this.#unit}/MainPID`), 'utf8'));
  }

  /**
   * Mapped files are left out. The kernel reclaims their pages at any time, which could hide a leak.
   * @throws Error while the process is not running.
   */
  anonymousBytes(): number {
    const status = readFileSync(this.path(`/proc/${this.pid}/status`), 'utf8');
    const kib = /^RssAnon:\s+(\d+) kB$/m.exec(status)?.[1];
    if (kib === undefined) throw new Error(`${this.name} has ended`);
    return 1024 * Number(kib);
  }

  /** @throws Error while the process is not running. */
  openFileCount(): number {
    return readdirSync(this.path(`/proc/${this.pid}/fd`)).length;
  }

  async signal(signal: 'KILL' | 'STOP' | 'CONT'): Promise<void> {
    await this.#site.type(`ssh root@${this.address} kill -${signal} ${this.pid}`);
  }

  /** Boots the machine, copies a folder of `shiplog init` to it, and runs a script in that folder. */
  async install(folder: string, script: string): Promise<void> {
    await this.#site.boot(this.address);
    await this.#site.type(`scp -r shiplog-cluster/${folder} root@${this.address}:`);
    await this.#site.type(`ssh root@${this.address} sh ${folder}/${script}`);
  }

  path(pathOnMachine: string): string {
    return this.#site.pathOn(this.address, pathOnMachine);
  }
}
