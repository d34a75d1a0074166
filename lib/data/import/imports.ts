/**
 * Imports into this node, and what became of those that were given a name. An answer that is lost with its
 * connection would leave the client with the last progress that it heard of; here it can ask how far its
 * lines really came. Kept in memory, the latest ones.
 */
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { formatPosition } from '../../protocol/position.ts';
import type { Clock } from '../../env/time/clock.ts';
import { ImportRun, type ImportingNode } from './import-run.ts';
import type { ImportAccount, ImportOptions, NodeImports, RunningImport } from './import-api.ts';

export class Imports implements NodeImports {
  readonly #node: ImportingNode;
  readonly #clock: Clock;
  /** The oldest first. */
  readonly #named = new Map<string, NamedImport>();
  /**
   * Of those that wait for an earlier import to end, the latest for each name, by the reason that it came
   * with.
   */
  readonly #latest = new Map<string, Error>();

  constructor(node: ImportingNode, clock: Clock) {
    this.#node = node;
    this.#clock = clock;
  }

  begin(options: ImportOptions): RunningImport {
    const run = new ImportRun(this.#node, this.#clock, options);
    if (options.id !== undefined) this.#keep(options.id, new NamedImport(run));
    return run;
  }

  account(id: string): ImportAccount | undefined {
    return this.#named.get(id)?.account();
  }

  /**
   * Whoever begins again has given up what was before, and a late line of that must not come after the lines
   * of this.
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

  #keep(id: string, named: NamedImport): void {
    this.#named.delete(id);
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
   * Undefined when it has ended: an account is kept for long, and a run holds the line that it was reading.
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
