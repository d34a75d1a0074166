import { type Generators, all, each, maybe, mostly, nothing, oneOf, some, value } from './parts.ts';

/** These commands name no key. */
export const SERVER_COMMANDS: Generators = {
  ...each('dbsize time unwatch readonly readwrite', nothing),
  ...each('flushdb flushall', mostly(maybe(oneOf('SYNC', 'async')), 'what')),
  ping: mostly(maybe(value), some(value)),
  echo: mostly(value, some(value)),
  ...each('publish spublish', mostly(all(value, value), some(value))),
  auth: all('default', 'any password'),
  client: oneOf('GETNAME', all('SETNAME', oneOf('ann', 'bob', ''))),
  config: all('GET', oneOf('databases', 'maxmemory-policy', 'nothing*')),
  wait: all('0', mostly('0', '-1', 'x')),
};
