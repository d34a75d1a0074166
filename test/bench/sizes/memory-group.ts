/** A cgroup that limits the memory of its processes, with their page cache. It is a child of this process's cgroup. */
import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../../lib/base/errors.ts';

const ADJUST_MS = 10;

export class MemoryGroup {
  readonly #path: string;
  readonly #limitBytes: number;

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
    this.#limitBytes = limitBytes;
    this.#setLimit(limitBytes);
  }

  /** Leaves the group only this much page cache. The kernel has no such limit, so the group's follows its other memory. */
  limitCache(cacheBytes: number): Disposable {
    const read = (file: string): string => readFileSync(join(this.#path, file), 'utf8');
    const adjust = (): void => {
      const anonymousBytes = Number(/^rss (\d+)$/m.exec(read('memory.stat'))![1]);
      this.#setLimit(anonymousBytes + Number(read('memory.kmem.usage_in_bytes')) + cacheBytes);
    };
    // A process that outgrows the limit between two adjustments then waits for the next, and is not killed.
    writeFileSync(join(this.#path, 'memory.oom_control'), '1');
    adjust();
    const timer = setInterval(adjust, ADJUST_MS);
    return {
      [Symbol.dispose]: () => {
        clearInterval(timer);
        this.#setLimit(this.#limitBytes);
        writeFileSync(join(this.#path, 'memory.oom_control'), '0');
      },
    };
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

  #setLimit(bytes: number): void {
    try {
      writeFileSync(join(this.#path, 'memory.limit_in_bytes'), String(Math.round(bytes)));
    } catch (error) {
      // The kernel could not free enough at once. The next adjustment tries again.
      if ((error as NodeJS.ErrnoException).code !== 'EBUSY') throw error;
    }
  }
}

function ownGroupPath(): string {
  const path = /^\d+:memory:(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1];
  if (path === undefined) throw new Error('/proc/self/cgroup lists none');
  return join('/sys/fs/cgroup/memory', path);
}
