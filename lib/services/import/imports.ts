/**
 * Starts imports, and remembers the outcomes of recent ones in memory. A client may give its import an id. If
 * the connection breaks, the client can use that id to ask how many lines were stored.
 */
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { formatPosition } from '../../protocol/position.ts';
import type { Clock } from '../../env/time/clock.ts';
import { ImportRun, type ImportingNode } from './import-run.ts';
import type { ImportAccount, ImportOptions, RunningImport } from './import-api.ts';

export class Imports {
  readonly #node: ImportingNode;
  readonly #clock: Clock;
  /** The imports that have an id, keyed by that id, oldest first. */
  readonly #named = new Map<string, NamedImport>();
  /** The URLs to which imports were forwarded, keyed by the import's id, oldest first. */
  readonly #forwarded = new Map<string, string>();
  /**
   * For each import id, the newest retry that waits for the running import to stop. Only that one may start.
   * It is identified by the `Error` that it created in `supersede`.
   */
  readonly #latest = new Map<string, Error>();

  constructor(node: ImportingNode, clock: Clock) {
    this.#node = node;
    this.#clock = clock;
  }

  /**
   * Starts an import. If an earlier import has the same id, the caller must first end it with `supersede`.
   */
  begin(options: ImportOptions): RunningImport {
    const run = new ImportRun(this.#node, this.#clock, options);
    if (options.id !== undefined) this.#keep(options.id, new NamedImport(run));
    return run;
  }

  account(id: string): ImportAccount | undefined {
    return this.#named.get(id)?.account();
  }

  /** Notes that the latest import with this id runs on another node. The caller must first call `supersede`. */
  noteForwarded(id: string, primaryUrl: string): void {
    this.#forget(id);
    this.#forwarded.set(id, primaryUrl);
    if (this.#forwarded.size > LIMITS.importAccountsMax) this.#forget(this.#forwarded.keys().next().value!);
  }

  /** Returns the URL of the node that has the account of this import, if this node has forwarded it. */
  forwardedTo(id: string): string | undefined {
    return this.#forwarded.get(id);
  }

  /**
   * Stops the running import with this id, so that a retry can reuse the id. If the old import kept running,
   * it could overwrite keys that the retry has written. Resolves when its last commit has finished.
   * @throws ShiplogError `stopping` if yet another retry with this id arrives during the wait.
   */
  async supersede(id: string): Promise<void> {
    const reason = new ShiplogError('stopping', 'another import with this id has begun');
    this.#latest.set(id, reason);
    for (let earlier = this.#named.get(id); earlier?.run !== undefined; earlier = this.#named.get(id)) {
      earlier.run.stop(reason);
      await earlier.ended;
    }
    if (this.#latest.get(id) !== reason) throw reason;
    this.#latest.delete(id);
  }

  #forget(id: string): void {
    this.#named.delete(id);
    this.#forwarded.delete(id);
  }

  #keep(id: string, named: NamedImport): void {
    this.#forget(id);
    this.#named.set(id, named);
    for (const [oldest, { run }] of this.#named) {
      if (this.#named.size <= LIMITS.importAccountsMax) break;
      if (run === undefined) this.#named.delete(oldest);
    }
  }
}

class NamedImport {
  readonly ended: Promise<void>;
  /**
   * The running import, or undefined once it has ended. An ended `ImportRun` is dropped because it would keep
   * its last input line in memory.
   */
  run: ImportRun | undefined;
  #account: ImportAccount | undefined;

  constructor(run: ImportRun) {
    this.run = run;
    this.ended = run.ended.then((failure) => {
      const uncertain = failure?.extra['uncertainThroughLine'];
      this.#account = {
        ...this.account(),
        state: failure === undefined ? 'done' : 'failed',
        ...(uncertain !== undefined && { uncertainThroughLine: uncertain as number }),
      };
      this.run = undefined;
    });
  }

  account(): ImportAccount {
    return (
      this.#account ?? {
        state: 'running',
        lines: this.run!.durableLines,
        position: formatPosition(this.run!.position),
      }
    );
  }
}
