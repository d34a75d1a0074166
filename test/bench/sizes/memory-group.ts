/** A cgroup that limits the memory of its processes, with their page cache. It is a child of this process's cgroup. */
import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../../lib/base/errors.ts';

export class MemoryGroup {
  readonly #path: string;

  constructor(name: string, limitBytes: number) {
    try {
      this.#path = join(ownGroupPath(), `shiplog-bench-${process.pid}-${name}`);
      mkdirSync(this.#path);
    } catch (error) {
      throw new Error(
        `--memory needs root and the memory controller of cgroup v1 (${messageOf(error)}): ` +
          'leave it out, and use a machine with less memory than the table needs',
        { cause: error },
      );
    }
    writeFileSync(join(this.#path, 'memory.limit_in_bytes'), String(limitBytes));
  }

  /** Returns a command that runs `command` in this group. */
  wrap(command: readonly string[]): readonly string[] {
    return ['sh', '-c', 'echo $$ > "$0" && exec "$@"', join(this.#path, 'cgroup.procs'), ...command];
  }

  /** Also drops the group's page cache, which a later run could otherwise use on top of its limit. */
  remove(): void {
    writeFileSync(join(this.#path, 'memory.force_empty'), '1');
    rmdirSync(this.#path);
  }
}

function ownGroupPath(): string {
  const path = /^\d+:memory:(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1];
  if (path === undefined) throw new Error('/proc/self/cgroup lists none');
  return join('/sys/fs/cgroup/memory', path);
}
