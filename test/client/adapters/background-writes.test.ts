import { expect } from 'chai';
import { type SinonFakeTimers, useFakeTimers } from 'sinon';
import { BackgroundWrites } from '../../../lib/client/adapters/background-writes.ts';
import { rejectionOf } from '../../env/rejection.ts';

interface SentWrite {
  readonly name: string;
  readonly succeed: () => void;
  readonly fail: (error: Error) => void;
}

describe('BackgroundWrites', () => {
  let clock: SinonFakeTimers;
  let writes: BackgroundWrites;
  let sent: SentWrite[];
  let errors: unknown[];
  /** This object holds the result of each write whose caller has stopped waiting. */
  let results: Record<string, boolean>;

  beforeEach(() => {
    clock = useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    [sent, errors, results] = [[], [], {}];
    writes = new BackgroundWrites('200ms', (error) => errors.push(error));
  });
  afterEach(() => clock.restore());

  /** Starts a write. The first letter of `name` is the write's key. */
  async function write(name: string, length = 0): Promise<void> {
    const send = (): Promise<void> => new Promise((succeed, fail) => void sent.push({ name, succeed, fail }));
    results[name] = await writes.run({ key: name[0]!, length, send });
  }

  async function stall(): Promise<void> {
    void write('a1');
    await clock.tickAsync(200);
  }

  const sentNames = (): string[] => sent.map(({ name }) => name);

  it('passes a prompt success and a prompt failure to the caller', async () => {
    const [first, second] = [write('a'), rejectionOf(write('b'))];
    sent[0]!.succeed();
    sent[1]!.fail(new Error('refused'));
    await first;
    expect([results, (await second).message, errors]).to.deep.equal([{ a: true }, 'refused', []]);
    expect(clock.countTimers()).to.equal(0);
  });

  it('releases the caller after a silence, and reports a later failure to the listener', async () => {
    void write('a');
    await clock.tickAsync(199);
    expect(results).to.deep.equal({});
    await clock.tickAsync(1);
    expect(results).to.deep.equal({ a: false });
    const error = new Error('no primary');
    sent[0]!.fail(error);
    await clock.tickAsync(0);
    expect(errors).to.deep.equal([error]);
  });

  it('keeps a caller waiting while other writes succeed', async () => {
    for (const name of 'abcd') void write(name);
    for (const { succeed } of sent) {
      await clock.tickAsync(150);
      succeed();
    }
    await clock.tickAsync(0);
    expect(results).to.deep.equal({ a: true, b: true, c: true, d: true });
  });

  it('holds callers only while a primary answers, if it can ask for one', async () => {
    let hasPrimary = true;
    writes = new BackgroundWrites('200ms', undefined, async () => hasPrimary);
    void write('a');
    await clock.tickAsync(1_000);
    expect(results).to.deep.equal({});
    hasPrimary = false;
    await clock.tickAsync(200);
    hasPrimary = true;
    await write('b');
    void write('c');
    await clock.tickAsync(1_000);
    expect([results, sentNames()]).to.deep.equal([{ a: false, b: false }, ['a', 'b', 'c']]);
  });

  it('waits longer for a large value', async () => {
    void write('a', 2_000_000);
    await clock.tickAsync(1_150);
    expect(results).to.deep.equal({});
    await clock.tickAsync(50);
    expect(results).to.deep.equal({ a: false });
  });

  it('does not take a blocked thread for a silent cluster', async () => {
    void write('a');
    clock.jump(5_000);
    await clock.tickAsync(0);
    expect(results).to.deep.equal({});
  });

  it('holds no caller during a stall, and afterwards sends the latest write of each key', async () => {
    await stall();
    for (const name of ['b1', 'a2', 'b2']) await write(name);
    expect([results, sentNames()]).to.deep.equal([{ a1: false, b1: false, a2: false, b2: false }, ['a1']]);
    sent[0]!.succeed();
    await clock.tickAsync(0);
    expect(sentNames()).to.have.members(['a1', 'a2', 'b2']);
    const later = write('c');
    sent.at(-1)!.succeed();
    await later;
    expect(results).to.include({ c: true });
  });

  it('sends the backlog after a failure too, and stays stalled', async () => {
    await stall();
    await write('b');
    sent[0]!.fail(new Error('no primary'));
    await clock.tickAsync(0);
    await write('c');
    expect(sentNames()).to.deep.equal(['a1', 'b']);
  });

  it('lets no write overtake a background write of the same key', async () => {
    void write('b');
    await stall();
    sent[0]!.succeed();
    await clock.tickAsync(0);
    void write('a2');
    await clock.tickAsync(0);
    expect(sentNames()).to.deep.equal(['b', 'a1']);
    sent[1]!.succeed();
    await clock.tickAsync(0);
    expect(sentNames()).to.deep.equal(['b', 'a1', 'a2']);
  });

  it('drops a superseded write from the backlog, and waits for the write that was sent', async () => {
    await stall();
    for (const name of ['a2', 'b']) await write(name);
    let isSuperseded = false;
    void writes.supersedeAll('a', async () => void (isSuperseded = true));
    await clock.tickAsync(1_000);
    expect(isSuperseded).to.equal(false);
    sent[0]!.succeed();
    await clock.tickAsync(0);
    expect([isSuperseded, sentNames()]).to.deep.equal([true, ['a1', 'b']]);
  });

  it('makes callers wait when the backlog is full', async () => {
    await stall();
    await write('b', 32 << 20);
    const waiting = write('c');
    await clock.tickAsync(10_000);
    expect(results).not.to.have.property('c');
    sent[1]!.succeed();
    await waiting;
    expect(results).to.include({ c: true });
  });

  it('refuses a wait that is no duration', () => {
    expect(() => new BackgroundWrites('200', undefined)).to.throw('writeWait is 200, expected a duration');
  });
});
