import { expect } from 'chai';
import { type SinonSpy, createSandbox } from 'sinon';
import { ShiplogError } from '../../../../lib/base/errors.ts';
import { Grant } from '../../../../lib/http/access/grant.ts';
import { ScriptCache } from '../../../../lib/redis/evaluator/lua/script-cache.ts';
import { TRUSTED_STREAK } from '../../../../lib/redis/evaluator/run/guessed-rows.ts';
import { ScriptThread } from '../../../../lib/redis/evaluator/run/script-thread.ts';
import { BatchEvaluator } from '../../../../lib/redis/primary/commands/batch-evaluator.ts';
import { TableRows } from '../../../../lib/redis/primary/commands/table-rows.ts';
import { type Machine, MemoryCluster } from '../../../support/memory-cluster.ts';
import { type CallTerms, executeRedis } from './redis-request.ts';

const LENGTH = "return redis.call('strlen', ARGV[1])";

describe("a script thread's guesses of undeclared rows (slow)", () => {
  const sandbox = createSandbox();
  let cluster: MemoryCluster;
  let machine: Machine;
  let databaseCount = 0;
  let prefix: string;
  let runs: SinonSpy;
  let pauses: SinonSpy;

  before(async () => {
    cluster = new MemoryCluster();
    machine = cluster.machine('primary');
    await machine.start();
    // Each thread learns by itself. Once both have started, calls in a row all go to the same one.
    const starts = sandbox.spy(ScriptThread.prototype, 'untilReady');
    const document = { scripts: [LENGTH] };
    const command = `eval ${new ScriptCache().shaOf(LENGTH)} 0 k`;
    await cluster.clock.advanceSlowlyUntil(executeRedis(machine.node, [command], { document }));
    await Promise.all(starts.returnValues);
  });
  beforeEach(() => {
    prefix = `db${(databaseCount += 1)}/`;
    runs = sandbox.spy(ScriptThread.prototype, 'evaluate');
    pauses = sandbox.spy(TableRows.prototype, 'prefetch');
  });
  afterEach(() => sandbox.restore());
  after(() => cluster.stopAllWithThreads());

  /** Returns the command's reply, or why it was declined or refused. */
  async function send(command: string, terms: CallTerms = {}): Promise<unknown> {
    try {
      const document = { prefix, ...terms.document };
      const { text, declined } = await executeRedis(machine.node, [command], { ...terms, document });
      return declined ?? (JSON.parse(text) as { results: unknown[][] }).results[0]![0];
    } catch (error) {
      return (error as ShiplogError).code;
    }
  }

  function call(command: string, terms?: CallTerms): Promise<unknown> {
    runs.resetHistory();
    pauses.resetHistory();
    return cluster.clock.advanceSlowlyUntil(send(command, terms));
  }

  async function run(source: string, args: string, terms?: CallTerms): Promise<object> {
    // A token with prefixes has to declare a key.
    const keys = terms?.grant === undefined ? '0' : '1 own';
    const command = `eval ${new ScriptCache().shaOf(source)} ${keys} ${args}`;
    const reply = await call(command, { ...terms, document: { scripts: [source] } });
    return { reply, runCount: runs.callCount, pauseCount: pauses.callCount };
  }

  /** Runs the script until its thread guesses. The first two runs may create its key and fetch it. */
  async function train(source: string, args: string, terms?: CallTerms): Promise<void> {
    for (let count = 0; count < TRUSTED_STREAK + 2; count += 1) await run(source, args, terms);
  }

  it('save the pauses for missing keys, also in a DEL', async () => {
    const source = "return redis.call('exists', ARGV[1] .. ':lock') + redis.call('del', ARGV[1] .. ':logs')";
    expect(await run(source, 'job:1')).to.deep.equal({ reply: 0, runCount: 1, pauseCount: 2 });
    await train(source, 'job:1');
    expect(await run(source, 'job:2')).to.deep.equal({ reply: 0, runCount: 1, pauseCount: 0 });
  });

  it('follow the writes of scripts, whether they declare the key or not', async () => {
    const source = "return redis.call('incr', ARGV[1])";
    await train(source, 'k');
    expect(await run(source, 'k')).to.deep.equal({ reply: TRUSTED_STREAK + 3, runCount: 1, pauseCount: 0 });
    const reset = "return redis.call('set', KEYS[1], 7)";
    await call(`eval ${new ScriptCache().shaOf(reset)} 1 k`, { document: { scripts: [reset] } });
    expect(await run(source, 'k')).to.deep.equal({ reply: 8, runCount: 1, pauseCount: 0 });
  });

  it('cost one more run if they are wrong, and then stop', async () => {
    const source = "return redis.call('append', ARGV[1], 'x')";
    for (let job = 0; job < TRUSTED_STREAK; job += 1) await run(source, `new:${job}`);
    await call('mset old:1 a old:2 ab');
    expect(await run(source, 'old:1')).to.deep.equal({ reply: 2, runCount: 2, pauseCount: 1 });
    expect(await run(source, 'old:2')).to.deep.equal({ reply: 3, runCount: 1, pauseCount: 1 });
  });

  it('stop after a wrong one that the next run has no pause left to fetch', async () => {
    const source = `for id = 1, ARGV[2] do redis.call('exists', id .. ':lock') end ${LENGTH}`;
    await train(source, 'job:1 0');
    await call('mset job:2 a job:3 ab');
    expect(await run(source, 'job:2 20')).to.include({ reply: 1 });
    expect(await run(source, 'job:3 0')).to.deep.equal({ reply: 2, runCount: 1, pauseCount: 1 });
  });

  it('go on for other kinds of keys after a wrong one', async () => {
    const source = `redis.call('exists', ARGV[1] .. ':lock') ${LENGTH}`;
    await train(source, 'job:1');
    await call('set job:2 a');
    await run(source, 'job:2');
    expect(await run(source, 'job:3')).to.deep.equal({ reply: 0, runCount: 1, pauseCount: 1 });
  });

  for (const [failure, code] of Object.entries({
    'runs out of steps': 'while true do end',
    'runs out of time': "string.find(('a'):rep(5000), '.-.-.-.-b')",
    'uses too many keys': "for id = 1, 3000 do redis.call('set', id, '') end",
    'asks for a listing': "redis.call('keys', '*')",
  })) {
    it(`don't get a script declined that ${failure} after a wrong one`, async () => {
      const source = `if redis.call('exists', ARGV[1]) ~= 0 + ARGV[2] then ${code} end return 1`;
      await train(source, 'k 0');
      await call('set k x');
      expect(await run(source, 'k 1')).to.include({ reply: 1, runCount: 2 });
      expect(await run(source, 'k 1')).to.include({ reply: 1, runCount: 1 });
    });
  }

  it('add no run to a script that fails without them', async () => {
    expect(await run("return redis.call('keys', '*')", 'k')).to.include({ reply: 'listing', runCount: 1 });
  });

  it("never come from another token's rows, and don't open keys outside the prefixes", async () => {
    const terms = { grant: new Grant({ name: 'limited', prefixes: [`${prefix}own`] }) };
    await train(LENGTH, 'own:1', terms);
    await run("return redis.call('append', ARGV[1], 'xyz')", 'secret:1');
    expect(await run(LENGTH, 'secret:1', terms)).to.include({ reply: 'prefix-required', runCount: 2 });
    expect(await runs.firstCall.returnValue).to.have.deep.property(
      'guesses',
      new Map([['secret:1', undefined]]),
    );
  });

  it('take an expired row for missing', async () => {
    await train(LENGTH, 'k');
    await run("redis.call('set', ARGV[1], 'x', 'px', 500, 'nx')", 'k');
    await cluster.clock.advance(1_000);
    expect(await run(LENGTH, 'k')).to.deep.equal({ reply: 0, runCount: 1, pauseCount: 0 });
  });

  it('may be wrong about an expiry time that no command uses', async () => {
    await call('set k x');
    await train(LENGTH, 'k');
    await call('expire k 1000');
    expect(await run(LENGTH, 'k')).to.deep.equal({ reply: 1, runCount: 1, pauseCount: 0 });
  });

  for (const [use, code] of Object.entries({
    returns: "return math.min(1, redis.call('ttl', 'k'))",
    keeps: "redis.call('append', 'k', '') return 1",
    copies: "redis.call('copy', 'k', ARGV[1], 'replace') return 1",
  })) {
    it(`must be right about an expiry time that a script ${use}`, async () => {
      await call('set k x');
      await train(code, 'copy');
      await call('expire k 1000');
      expect(await run(code, 'copy')).to.include({ reply: 1, runCount: 2 });
      expect(await call(`ttl ${use === 'copies' ? 'copy' : 'k'}`)).to.be.above(0);
    });
  }

  it('survive a root whose pages have been replaced', async () => {
    const fill = (value: string): Promise<unknown> =>
      call(`hset k ${Array.from({ length: 50 }, (_, field) => `${field} ${value}`).join(' ')}`);
    const source = "return #redis.call('hget', ARGV[1], '7')";
    await fill('x'.repeat(1_000));
    await train(source, 'k');
    await fill('y'.repeat(999));
    expect(await run(source, 'k')).to.include({ reply: 999, runCount: 2 });
  });

  it('leave out large rows', async () => {
    await call(`set k ${'x'.repeat(20_000)}`);
    await train(LENGTH, 'k');
    expect(await run(LENGTH, 'k')).to.deep.equal({ reply: 20_000, runCount: 1, pauseCount: 1 });
  });

  it('let a damaged row fail only a script that really reads it', async () => {
    const source = "return redis.call('strlen', redis.call('get', 'pointer'))";
    await call('set pointer row:1');
    await train(source, 'k');
    const read = sandbox.stub(TableRows.prototype, 'read').callThrough();
    read.withArgs('row:1').throws(new ShiplogError('row-damaged', 'the row is damaged'));
    await call('set pointer row:2');
    expect(await run(source, 'k')).to.include({ reply: 0, runCount: 2 });
    await call('set pointer row:1');
    expect(await run(source, 'k')).to.include({ reply: 'row-damaged' });
  });

  it('become conditions of the commit', async () => {
    const source = "return redis.call('append', 'sum', redis.call('get', ARGV[1]) or '')";
    await train(source, 'k');
    const evaluate = sandbox.stub(BatchEvaluator.prototype, 'evaluate').callThrough();
    evaluate.onFirstCall().callsFake(async function (this: BatchEvaluator, ...args) {
      const evaluated = await evaluate.wrappedMethod.apply(this, args);
      await send('set k abc');
      return evaluated;
    });
    expect(await run(source, 'k')).to.include({ reply: 3 });
    expect(await runs.firstCall.returnValue).to.have.nested.property('guesses.size', 2);
  });
});
