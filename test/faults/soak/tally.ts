/** What the clients have seen. Its memory does not grow with the number of commands. */
import { messageOf } from '../../../lib/base/errors.ts';

const EXAMPLES_MAX = 10;

export class Tally {
  readCount = 0;
  writeCount = 0;
  wrongReplyCount = 0;
  readonly wrongReplyExamples: string[] = [];
  readonly errorCounts = new Map<string, number>();

  /** Returns the reply, or undefined if the command has failed. */
  read<Reply>(command: Promise<Reply>): Promise<Reply | undefined> {
    this.readCount += 1;
    return command.catch((error) => this.noteError(error));
  }

  /** Returns the reply, or undefined if the command has failed. A failed write may have happened. */
  write<Reply>(command: Promise<Reply>): Promise<Reply | undefined> {
    this.writeCount += 1;
    return command.catch((error) => this.noteError(error));
  }

  /** The kind of an error is its first two words, such as `ERR outcome-unknown`. */
  noteError(error: unknown): undefined {
    const kind = messageOf(error).split(/[ :]+/, 2).join(' ');
    this.errorCounts.set(kind, (this.errorCounts.get(kind) ?? 0) + 1);
  }

  noteWrongReply(description: string): void {
    this.wrongReplyCount += 1;
    if (this.wrongReplyCount > EXAMPLES_MAX) return;
    this.wrongReplyExamples.push(`${new Date().toISOString()} ${description}`);
  }
}
