import {
  type Generators,
  type Part,
  all,
  countedKeys,
  each,
  fraction,
  integer,
  key,
  keyOfSameKind,
  maybe,
  mostly,
  nothing,
  oneOf,
  some,
  timeout,
  value,
} from './parts.ts';

const oddMember = oneOf('', '\xc3\xa4"\\\n', '\xff\0', '__proto__');
const member = oneOf('m', 'n', 'o', 'filler3', oddMember);
const members = some(member);
const scanOption = oneOf(all('MATCH', oneOf('*', '[mn]')), all('COUNT', mostly('5', '0', 'x')));
/** Both servers return a collection of this size in one call. */
const wholeScan = all(key, '0', maybe(some(scanOption)));

/** A draw of all members or of none leaves nothing to chance. */
const allOrNone = mostly(oneOf('1000', '1000', '0'), 'x');
const countLimit = maybe(mostly(all('LIMIT', oneOf('0', '1', '5')), all('LIMIT', '-1'), 'LIMIT'));

export const HASH_COMMANDS: Generators = {
  ...each('hset hmset', key, some(mostly(all(member, value), member))),
  ...each('hget hexists hstrlen', key, member),
  ...each('hmget hdel', key, members),
  ...each('hgetall hlen hkeys hvals', key),
  hsetnx: all(key, member, value),
  hincrby: all(key, member, integer),
  hincrbyfloat: all(key, 'float', fraction),
  hscan: wholeScan,
  hrandfield: all(key, oneOf(allOrNone, all('0', mostly('WITHVALUES', 'what')))),
};

export const SET_COMMANDS: Generators = {
  ...each('sadd srem smismember', key, members),
  ...each('smembers scard', key),
  ...each('sunion sinter sdiff', some(keyOfSameKind)),
  ...each('sunionstore sinterstore sdiffstore', key, some(keyOfSameKind)),
  ...each('spop srandmember', key, allOrNone),
  sismember: all(key, mostly(member, members)),
  smove: all(key, keyOfSameKind, member),
  sscan: wholeScan,
  sintercard: all(countedKeys, countLimit),
};

const score = mostly(
  oneOf('0', '1', '2', '-1.5', '0.1', '1798434000123.456', '1e30', '+inf', '-inf'),
  oneOf('x', '', 'nan', '1e999', ' 1'),
);
const bound = mostly(oneOf('-inf', '+inf', '0', '1', '(1', '2', '(2', '(-inf'), 'x', '((1');
const rank = mostly(oneOf('0', '1', '2', '9', '-1', '-2', '-9'), 'x');
const ranks = all(rank, rank);
const bounds = all(bound, bound);
const limit = all('LIMIT', ranks);
const withScores = maybe('WITHSCORES');
const anyRangeOptions = some(oneOf('WITHSCORES', oneOf('REV', 'byscore', 'LIMIT'), limit));
const addOption = oneOf('NX', 'XX', 'GT', 'lt', 'CH', 'INCR');

const rangeOfScores = all(
  key,
  mostly(
    all(oneOf(ranks, all(bounds, 'BYSCORE', maybe(limit))), maybe('REV'), withScores),
    all(oneOf(ranks, bounds), anyRangeOptions),
  ),
);
const namesKey: Part = (scene) => [scene.namesKey];
const nameBound = mostly(oneOf('-', '+', '[filler1', '(filler15', '[m', '(m', '[', '(\xff'), 'm', '');
const nameBounds = all(nameBound, nameBound);
const rangeOfNames = all(namesKey, nameBounds, 'BYLEX', maybe('REV'), maybe(limit));
/** No weight is zero or negative, because a stored score has no negative zero. */
const weight = mostly(oneOf('1', '2', '0.5'), 'x');
const weighedKeys = all(
  oneOf(countedKeys, all('2', keyOfSameKind, keyOfSameKind, 'WEIGHTS', weight, weight)),
  maybe(all('AGGREGATE', mostly(oneOf('SUM', 'min', 'MAX'), 'what'))),
);
const manyPop = all(
  countedKeys,
  mostly(oneOf('MIN', 'max'), 'LEFT'),
  maybe(all('COUNT', mostly(oneOf('1', '30'), '0'))),
);

export const SORTED_SET_COMMANDS: Generators = {
  ...each('zunion zinter', weighedKeys, withScores),
  ...each('zunionstore zinterstore', key, weighedKeys, mostly(nothing, 'WITHSCORES')),
  ...each('zrangebylex zrevrangebylex', namesKey, nameBounds, mostly(maybe(limit), anyRangeOptions)),
  ...each('zlexcount zremrangebylex', namesKey, nameBounds),
  zdiff: all(mostly(countedKeys, weighedKeys), withScores),
  zdiffstore: all(key, countedKeys),
  zintercard: all(countedKeys, countLimit),
  zrangestore: all(
    key,
    oneOf(rangeOfNames, all(keyOfSameKind, oneOf(ranks, all(bounds, 'BYSCORE', maybe(limit))), maybe('REV'))),
    mostly(nothing, 'WITHSCORES'),
  ),
  zrandmember: all(key, oneOf(allOrNone, all('0', mostly('WITHSCORES', 'what')))),
  zmpop: manyPop,
  bzmpop: all(timeout, manyPop),
  ...each('zrem zmscore', key, members),
  ...each('zrank zrevrank', key, member, mostly(maybe('WITHSCORE'), some(oneOf('WITHSCORE', 'what')))),
  ...each(
    'zrangebyscore zrevrangebyscore',
    key,
    bounds,
    mostly(all(withScores, maybe(limit)), anyRangeOptions),
  ),
  ...each('zcount zremrangebyscore', key, bounds),
  ...each('zpopmin zpopmax', key, mostly(maybe(oneOf('0', '1', '3', '30')), '-1', 'x', ranks)),
  ...each('bzpopmin bzpopmax', some(keyOfSameKind), timeout),
  zadd: all(key, oneOf(some(all(score, member)), all(some(addOption), score, member))),
  zincrby: all(key, score, member),
  zscore: all(key, mostly(member, members)),
  zcard: all(key, mostly(nothing, member)),
  zrange: oneOf(
    rangeOfScores,
    rangeOfScores,
    rangeOfScores,
    all(rangeOfNames, mostly(nothing, 'WITHSCORES')),
  ),
  zrevrange: all(key, ranks, mostly(withScores, anyRangeOptions)),
  zremrangebyrank: all(key, ranks),
  zscan: wholeScan,
};
