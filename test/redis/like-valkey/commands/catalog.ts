/** Says for each command of the gateway's table how the test generates it, or why it does not. */
import type { Kind } from '../scene.ts';
import { HASH_COMMANDS, SET_COMMANDS, SORTED_SET_COMMANDS } from './collections.ts';
import { GROUP_COMMANDS } from './groups.ts';
import { KEY_COMMANDS } from './keys.ts';
import { LIST_COMMANDS } from './lists.ts';
import type { Generators } from './parts.ts';
import { SCRIPT_COMMANDS } from './scripts.ts';
import { SERVER_COMMANDS } from './server.ts';
import { STREAM_COMMANDS } from './streams.ts';
import { COUNTER_COMMANDS, TEXT_COMMANDS } from './strings.ts';

export const COMMANDS_BY_KIND: Readonly<Record<Kind, Generators>> = {
  list: LIST_COMMANDS,
  stream: STREAM_COMMANDS,
  group: GROUP_COMMANDS,
  text: TEXT_COMMANDS,
  counter: COUNTER_COMMANDS,
  hash: HASH_COMMANDS,
  set: SET_COMMANDS,
  zset: SORTED_SET_COMMANDS,
};

export const COMMANDS_FOR_ALL_KINDS: Generators = { ...KEY_COMMANDS, ...SCRIPT_COMMANDS, ...SERVER_COMMANDS };

export const GENERATORS: Generators = Object.fromEntries(
  [...Object.values(COMMANDS_BY_KIND), COMMANDS_FOR_ALL_KINDS].flatMap((group) => Object.entries(group)),
);

/** These commands change the state of a connection, so `../steps.ts` sends them around other commands. */
export const FRAMING_COMMANDS = ['multi', 'exec', 'discard', 'watch', 'select'];

/** The recorded cases cover these commands. */
export const EXCUSED_COMMANDS: Readonly<Record<string, string>> = {
  hello: 'The reply names the server and the connection. Each round sends it only to choose RESP2 or RESP3.',
  info: "The reply has the server's own figures.",
  command: "The reply describes the server's own table of commands.",
  quit: 'It ends the connection, and touches no data.',
  reset: 'It resets the connection, and touches no data.',
  memory: "The reply is a size in the server's own format.",
  pubsub: 'It asks about subscribers, and a round has none.',
  ...Object.fromEntries(
    ['subscribe', 'unsubscribe', 'psubscribe', 'punsubscribe', 'ssubscribe', 'sunsubscribe'].map((name) => [
      name,
      'It has a reply for each name, and a round expects one for each command.',
    ]),
  ),
};
