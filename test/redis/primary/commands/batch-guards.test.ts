import { expect } from 'chai';
import { QueueActivity } from '../../../../lib/redis/queue-monitor/queue-activity.ts';
import { RedisCall } from '../../../../lib/redis/primary/commands/redis-call.ts';
import { BatchCommits } from '../../../../lib/redis/primary/commands/batch-commits.ts';
import { noChange } from '../../../../lib/redis/primary/commands/batch-plan.ts';
import { executeBatch } from '../../../../lib/services/write-api.ts';
import type { RedisWrite } from '../../../../lib/redis/primary/commands/redis-write.ts';
import { WriteAdmission } from '../../../../lib/services/write-admission.ts';
import { ScriptCache } from '../../../../lib/redis/evaluator/lua/script-cache.ts';
import { Grant } from '../../../../lib/http/access/grant.ts';
import type { Engine } from '../../../../lib/storage/engine.ts';
import { pause } from '../../../support/cluster.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { MemoryCluster } from '../../../support/memory-cluster.ts';
import { put } from '../../../services/past/undo-pair.ts';
import { documentOf, executeRedis, newRequest } from './redis-request.ts';
import type { ServiceState } from '../../../../lib/services/service-state.ts';

describe('an evaluation batch of Redis commands', () => {
  it('commits nothing into other data than it has read', async () => {
    const current = { engine: {}, locks: { execute: () => expect.fail('the round was committed') } };
    const shared = { role: { state: 'primary' }, generation: { current } };
    const commits = new BatchCommits({
      queueActivity: new QueueActivity(new FakeClock()),
      clock: new FakeClock(),
      metrics: { redisDeclined: () => expect.fail('nothing is declined') },
      admission: new WriteAdmission(shared as unknown as ServiceState, {} as never),
    });
    const write = { document: documentOf([]), grant: Grant.ANONYMOUS, durability: {}, request: newRequest() };
    const call = new RedisCall(write as unknown as RedisWrite, []);
    const answers = [{ text: '', recordText: '', hasWritten: true, returnsData: false }];
    const plan = {
      write: call.write,
      calls: [call],
      operations: noChange(call.layout),
      answers,
      writtenKeys: [],
      messageKeys: [],
      flows: [],
    };
    const failure = await commits.commit(plan, {} as Engine).catch((error: unknown) => error);
    expect(failure).to.have.property('code', 'not-primary');
  });

  it('waits for the reservation of a key that its script has not declared (slow)', async () => {
    const { cluster, primary } = await MemoryCluster.pair();
    const { clock } = cluster;
    const { writes, reads } = primary.node;
    const source = "return redis.call('append', 'k', 'c')";
    const runScript = (): Promise<unknown> =>
      executeRedis(primary.node, [`eval ${new ScriptCache().shaOf(source)} 0`], {
        document: { scripts: [source] },
      });
    const sendReserving = (lsn: number, id?: string) => {
      const ifMatch = [{ ...reads.read('db/k')!.position, lsn }];
      const batch = [{ operation: put('db/k', 'b'), condition: { ifMatch } }];
      return clock.until(executeBatch(writes, batch, {}, { keyReservation: { lengthMs: 500, id } }));
    };
    /** The cluster's time passes more slowly than the real one, in which the script's thread works. */
    const step = (): Promise<unknown> => Promise.all([pause(5), clock.advance(1)]);
    await clock.advanceSlowlyUntil(runScript());

    const lost = await sendReserving(0);
    const { lsn } = reads.read('db/k')!.position;
    const appending = runScript();
    // The pauses are lower bounds, which let the script's thread answer and a wrong write commit.
    for (let passedMs = 0; passedMs < 40; passedMs += 1) await step();
    expect(
      await sendReserving(lsn, 'keyReservation' in lost ? lost.keyReservation.id : undefined),
    ).to.include({ outcome: 'written' });
    await clock.advanceSlowlyUntil(appending);
    expect(reads.read('db/k')!.value).to.equal('bc');
    await cluster.stopAllWithThreads();
  });
});
