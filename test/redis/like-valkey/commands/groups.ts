/** No time depends on how fast a round runs: an entry has been idle for a moment, or for hours. */
import { type Generators, type Part, all, key, keyOfSameKind, maybe, mostly, oneOf, some } from './parts.ts';
import { STREAM_COMMANDS, end, id, start } from './streams.ts';

const group = mostly(oneOf('g', 'g', 'g', 'h', '\xff'), 'absent');
const consumer = oneOf('ann', 'ann', 'bob', oneOf('', '\xc3\xa4"\\\n', '\xff\0'));
/** The first entries of a filled stream are pending. */
const earlyId: Part = ({ random }) => [`${random.below(14)}-1`];
const ids = some(oneOf(earlyId, earlyId, id));
const number = mostly(oneOf('1', '2', '5', '40'), '0', '-1', 'x');
const count = maybe(all('COUNT', number));
const minIdle = mostly(oneOf('0', '0', '3600000'), '-1', 'x');
const position = mostly(oneOf('0', '$', earlyId, id), '-', '+', '>');
const entriesRead = maybe(all('ENTRIESREAD', mostly(oneOf('0', '3', '-1'), '-2', 'x')));
const after = mostly(oneOf('>', '>', '>', '0', earlyId), '$', '+', 'x');
const claimOption = mostly(
  oneOf(
    oneOf('FORCE', 'justid'),
    all('IDLE', mostly('7200000', '-5', 'x')),
    all('TIME', mostly('1000', '-5', '99999999999999', 'x')),
    all('RETRYCOUNT', mostly('7', '0', '-1', 'x')),
    all('LASTID', id),
  ),
  'IDLE',
  'what',
);
/** Without a group, a stream keeps no count that XSETID could check. So this command has a key that keeps its group. */
const countedKey: Part = ({ countedStreamKey }) => [countedStreamKey];

export const GROUP_COMMANDS: Generators = {
  ...STREAM_COMMANDS,
  xgroup: oneOf(
    all('CREATE', key, group, position, maybe('MKSTREAM'), entriesRead, mostly(all(), 'what')),
    all('create', key, group, '0', 'mkstream'),
    oneOf(
      all('SETID', key, group, position, entriesRead, mostly(all(), 'MKSTREAM')),
      all('DESTROY', key, group),
      all('CREATECONSUMER', key, group, consumer),
      all('DELCONSUMER', key, group, consumer),
    ),
  ),
  xreadgroup: all(
    mostly(all('GROUP', group, consumer), all('COUNT', '1', 'NOACK')),
    oneOf(count, all('COUNT', '2')),
    maybe(all('BLOCK', mostly('2', '-1', 'x'))),
    oneOf(all(), all(), all(), 'NOACK'),
    'STREAMS',
    mostly(oneOf(all(key, after), all(key, keyOfSameKind, after, after)), all(key, after, after)),
  ),
  xack: all(key, group, oneOf(earlyId, id), maybe(ids)),
  xpending: all(
    key,
    group,
    maybe(
      mostly(
        all(maybe(all('IDLE', minIdle)), oneOf(all('-', '+'), all(start, end)), number, maybe(consumer)),
        start,
      ),
    ),
  ),
  xclaim: all(key, group, consumer, minIdle, earlyId, maybe(ids), maybe(some(claimOption))),
  xautoclaim: all(key, group, consumer, minIdle, oneOf('0', start), count, maybe(mostly('JUSTID', 'what'))),
  xinfo: oneOf(
    all('GROUPS', key),
    all('consumers', key, group),
    all('STREAM', key, mostly(maybe(all('FULL', count)), 'what', all('FULL', 'COUNT'))),
  ),
  xsetid: all(
    mostly(countedKey, 'absent'),
    id,
    maybe(all('ENTRIESADDED', number)),
    maybe(mostly(all('MAXDELETEDID', id), 'what')),
  ),
};
