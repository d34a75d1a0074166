/** Serves blocking commands outside MULTI. Inside MULTI they never block, as in Redis. */
import { type Arguments, type DataCommand } from '../../evaluator/commands/command.ts';
import { DATA_COMMANDS } from '../../evaluator/commands/data-commands.ts';
import type { Reply } from '../../evaluator/resp/reply.ts';
import { BlockedCommand } from '../blocking/blocked-command.ts';
import type { Commands, Session } from './session.ts';

const NO_REPLY: Reply = { encoded: '' };

export const BLOCKING_COMMANDS: Commands = Object.fromEntries(
  [...DATA_COMMANDS]
    .filter(([, command]) => command.blocks !== undefined)
    .map(([name, command]) => [
      name,
      { ...command, serve: (session: Session, args: Arguments) => serve(session, command, name, args) },
    ]),
);

async function serve(session: Session, command: DataCommand, name: string, args: Arguments): Promise<Reply> {
  const { context, connection, caller, database, version } = session;
  const argv = [name, ...args];
  const blocking = command.blocks!(args);
  if (blocking === undefined) return (await session.execute({ commands: [argv] }))![0]!;
  const blocked = new BlockedCommand(name, blocking, database, version);
  const waiting = context.waitingRoom.wait(blocked, connection.interrupted);
  session.isBlocked = true;
  // Time spent blocked must not count against the timeout of the next pipelined commands.
  const reply = await waiting.finally(() => {
    session.isBlocked = false;
    caller.noteProgress();
  });
  if (reply !== undefined) return reply;
  if (connection.interrupted.reason !== 'drain') return { isNullArray: true };
  // The gateway is shutting down. A client without a timeout does not expect nil, so close the connection, as
  // Redis does.
  connection.quit();
  return NO_REPLY;
}
