import { type Blocking, argumentsOf, keysOf } from '../../evaluator/commands/command.ts';
import { dataCommandOf } from '../../evaluator/commands/data-commands.ts';
import type { Reply, RespVersion } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Database } from '../store/database.ts';

/**
 * A blocking command (such as BRPOP), without any per-client state. Clients whose commands differ only in the
 * timeout can share one instance.
 */
export class BlockedCommand {
  readonly argv: Argv;
  readonly blocking: Blocking;
  readonly database: Database;
  readonly version: RespVersion;
  /**
   * True for a blocking XREAD that has not read its streams yet. The gateway does this first read separately
   * for each client, because `$` (the stream's last id) depends on when the client's command arrived. The
   * read need not go to the primary.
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

  /**
   * True if clients that send this same command can wait in one queue. For `BRPOP jobs 0`, for example, the
   * gateway pops an element, and then gives it to whichever client has waited longest. False for:
   * - XREADGROUP, whose entries must go to the client that asked for them.
   * - The first read of an XREAD, because `$` may mean a different id for each client.
   */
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

  /**
   * The commands that one non-blocking attempt runs: this command, and any reads needed to turn XREAD's `$`
   * into the stream's last id.
   */
  get commands(): readonly Argv[] {
    return [this.argv, ...(this.blocking.pinning?.reads ?? [])];
  }

  /**
   * Returns the command to use for retries, after a blocking XREAD has found no entries. If the stream's last
   * id was 5-0, `STREAMS s $` becomes `STREAMS s 5-0`. A retry with `$` would skip the entries added since.
   * @param replies the last entry of each stream, as read during the first attempt.
   */
  afterFirstAttempt(replies: readonly Reply[]): BlockedCommand {
    const { pinning, ...blocking } = this.blocking;
    const args = pinning?.pin(replies) ?? argumentsOf(this.argv);
    return new BlockedCommand(this.argv[0]!, { ...blocking, args }, this.database, this.version, true);
  }
}
