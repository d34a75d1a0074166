import { type Blocking, argumentsOf, keysOf } from '../../evaluator/commands/command.ts';
import { dataCommandOf } from '../../evaluator/commands/data-commands.ts';
import type { Reply, RespVersion } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Database } from '../store/database.ts';

/** A blocking command without its timeout or any other per-client state, so that clients can share it. */
export class BlockedCommand {
  readonly argv: Argv;
  readonly blocking: Blocking;
  readonly database: Database;
  readonly version: RespVersion;
  /**
   * True for an XREAD that has not read its streams yet. Each client makes this read alone, on any up-to-date
   * node, because the meaning of `$` depends on when its command arrived.
   */
  readonly isFirstAttempt: boolean;

  constructor(
    name: string,
    blocking: Blocking,
    database: Database,
    version: RespVersion,
    hasAttempted = false,
  ) {
    this.argv = [name, ...blocking.args];
    this.blocking = blocking;
    this.database = database;
    this.version = version;
    this.isFirstAttempt = !this.dequeues && !hasAttempted;
  }

  get dequeues(): boolean {
    return this.blocking.undo !== undefined || this.blocking.delivers === true;
  }

  /** True if clients with this command can share a wait queue. XREADGROUP's entries belong to one client. */
  get isShared(): boolean {
    return !this.isFirstAttempt && this.blocking.delivers !== true;
  }

  /** Identifies the command's wait queue. Identical commands have the same name. */
  get waitQueueName(): string {
    return JSON.stringify([this.database.layout.prefix, this.version, this.argv]);
  }

  /** All keys of the command, including the destination of a move such as BLMOVE. */
  get keys(): Argv {
    return keysOf(dataCommandOf(this.argv), this.argv);
  }

  /** What a non-blocking attempt runs: this command, and any reads that resolve XREAD's `$`. */
  get commands(): readonly Argv[] {
    return [this.argv, ...(this.blocking.pinning?.reads ?? [])];
  }

  /**
   * Returns the XREAD with each `$` replaced by an id, so that retries don't skip the entries added since.
   * @param replies each stream's last entry, from the first attempt.
   */
  afterFirstAttempt(replies: readonly Reply[]): BlockedCommand {
    const { pinning, ...blocking } = this.blocking;
    const args = pinning?.pin(replies) ?? argumentsOf(this.argv);
    return new BlockedCommand(this.argv[0]!, { ...blocking, args }, this.database, this.version, true);
  }
}
