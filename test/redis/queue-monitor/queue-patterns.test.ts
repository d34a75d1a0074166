import { expect } from 'chai';
import { QueuePatterns } from '../../../lib/redis/queue-monitor/queue-patterns.ts';
import type { QueueType } from '../../../lib/protocol/queues-document.ts';

describe('the patterns of job queues', () => {
  const standard = new QueuePatterns([]);
  const verdictOn = (key: string, patterns = standard, type: QueueType = 'list') =>
    patterns.verdictOn({ key: `redis/0/${key}`, type }, 'redis/0/');

  it("match the libraries' waiting jobs", () => {
    const keys = [
      'queue:mail',
      'resque:queue:mail',
      'rq:queue:high',
      'bull:video:wait',
      'celery',
      'celery\x06\x163',
      'queues:default',
      'shop_database_queues:{mail}',
    ];
    expect(keys.filter((key) => verdictOn(key) !== true)).to.deep.equal([]);
    expect(verdictOn('{bull}:video:prioritized', standard, 'zset')).to.equal(true);
  });

  it("match a queue that is named like another library's key", () => {
    const names = ['notify', 'delayed', 'reserved', 'active', 'logs', 'intermediate', 'a.pidbox'];
    const prefixes = ['queue:', 'resque:queue:', 'rq:queue:', 'queues:', 'shop:queues:'];
    const keys = prefixes.flatMap((prefix) => names.map((name) => prefix + name));
    keys.push('queue:mail:notify', 'queue:mail:failed', 'queues:mail:priority');
    expect(keys.filter((key) => verdictOn(key) !== true)).to.deep.equal([]);
    expect(verdictOn('jobs:notify'), 'a list on which a client may block').to.equal(undefined);
  });

  it('match no delayed, running or finished jobs, and no other data', () => {
    const lists = [
      'resque:failed',
      'rq:queue:high:intermediate',
      'queue:sq|web-1:4242:47f02cd92a8e|default',
      'queues:default:notify',
      'queues:notify:notify',
      'seen:7',
    ];
    const sortedSets = [
      'schedule',
      'queues:default:delayed',
      'shop_queues:default:reserved',
      'messages__queue',
      'cache:tag:queues:entries',
    ];
    for (const queue of ['bull:video', 'bull:queue', 'bull:queues', 'queue:mail', 'app:queues:mail']) {
      lists.push(...['active', 'paused', '7:logs', 'metrics:failed:data'].map((end) => `${queue}:${end}`));
      sortedSets.push(...['completed', 'failed', 'delayed', 'marker'].map((end) => `${queue}:${end}`));
    }
    expect(lists.filter((key) => verdictOn(key))).to.deep.equal([]);
    expect(sortedSets.filter((key) => verdictOn(key, standard, 'zset'))).to.deep.equal([]);
  });

  it('exclude the lists on which the libraries block for other things than jobs', () => {
    const keys = ['queues:default:notify', 'e4f1.reply.celery.pidbox'];
    expect(keys.map((key) => verdictOn(key))).to.deep.equal([false, false]);
  });

  it('use each character of a key only once', () => {
    const patterns = new QueuePatterns(['ab*b*ba']);
    expect(['aba', 'abba', 'abbba', 'ab-b-ba'].filter((key) => verdictOn(key, patterns))).to.deep.equal([
      'abbba',
      'ab-b-ba',
    ]);
  });

  it('let the last match decide', () => {
    const patterns = new QueuePatterns(['aufträge:*', '!aufträge:done', '!queue:log', 'queue:delayed']);
    const keys = ['aufträge:new', 'aufträge:done', 'queue:log', 'queue:delayed', 'queue:mail', 'other'];
    expect(keys.map((key) => verdictOn(key, patterns))).to.deep.equal([
      true,
      false,
      false,
      true,
      true,
      undefined,
    ]);
  });

  it('take several patterns in one entry, and still a key with a comma', () => {
    const patterns = new QueuePatterns(['a:*,!a:done', 'x,y']);
    expect(['a:new', 'a:done', 'x,y'].map((key) => verdictOn(key, patterns))).to.deep.equal([
      true,
      false,
      true,
    ]);
  });

  it("take a key as the status shows it, with the gateway's prefix and the database", () => {
    const patterns = new QueuePatterns([
      'redis/0/outbox',
      'redis/*/in*',
      '!redis/0/queue:log',
      'redis/1/a',
      'r*',
    ]);
    const keys = ['outbox', 'inbox', 'queue:log', 'a'];
    expect(keys.map((key) => verdictOn(key, patterns))).to.deep.equal([true, true, false, undefined]);
  });
});
