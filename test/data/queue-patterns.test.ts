import { expect } from 'chai';
import { QueuePatterns } from '../../lib/data/queues/queue-patterns.ts';

describe('the patterns of job queues', () => {
  const standard = new QueuePatterns([]);

  it("match the libraries' waiting jobs", () => {
    const keys = [
      'queue:mail',
      'resque:queue:mail',
      'rq:queue:high',
      'bull:video:wait',
      '{bull}:video:prioritized',
      'celery',
      'celery\x06\x163',
      'queues:default',
      'shop_database_queues:{mail}',
    ];
    expect(keys.filter((key) => standard.verdictOn(key) !== true)).to.deep.equal([]);
  });

  it('match no delayed, running or finished jobs, and no other data', () => {
    const keys = [
      'schedule',
      'resque:failed',
      'rq:queue:high:intermediate',
      'bull:video:active',
      'bull:queue:completed',
      'queues:default:delayed',
      'shop_queues:default:reserved',
      'queues:default:notify',
      'messages__queue',
      'cache:tag:queues:entries',
      'seen:7',
    ];
    expect(keys.filter((key) => standard.verdictOn(key))).to.deep.equal([]);
  });

  it('use each character of a key only once', () => {
    const patterns = new QueuePatterns(['ab*b*ba']);
    expect(['aba', 'abba', 'abbba', 'ab-b-ba'].filter((key) => patterns.verdictOn(key))).to.deep.equal([
      'abbba',
      'ab-b-ba',
    ]);
  });

  it('let the last match decide', () => {
    const patterns = new QueuePatterns(['aufträge:*', '!aufträge:done', '!queue:log', 'queue:delayed']);
    const keys = ['aufträge:new', 'aufträge:done', 'queue:log', 'queue:delayed', 'queue:mail', 'other'];
    expect(keys.map((key) => patterns.verdictOn(key))).to.deep.equal([
      true,
      false,
      false,
      true,
      true,
      undefined,
    ]);
  });
});
