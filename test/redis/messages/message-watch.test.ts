/** How a gateway's watch changes its streams, with streams whose every line the test sends. */
import { setImmediate } from 'node:timers/promises';
import { expect } from 'chai';
import { ShiplogError } from '../../../lib/base/errors.ts';
import type { WatchOptions } from '../../../lib/client/watch.ts';
import { formatPosition } from '../../../lib/protocol/position.ts';
import type { OutlinedChange, WatchClient } from '../../../lib/redis/client/watch-client.ts';
import { MessageWatch } from '../../../lib/redis/gateway/messages/message-watch.ts';
import type { WatchedRange } from '../../../lib/redis/gateway/messages/watch-selection.ts';
import { FakeClock } from '../../support/fake-clock.ts';

const at = (lsn: number, epochNumber = 1): string => formatPosition({ epochNumber, epochTag: 'abcd', lsn });
const keys = (...texts: string[]): WatchedRange[] => texts.map((text) => ({ kind: 'key', text }));

/** Goes on after an abort, as a real stream does with the lines that it has already received. */
class ScriptedStream {
  readonly options: WatchOptions;
  #next = Promise.withResolvers<{ position: string; key: string | undefined } | Error>();

  constructor(options: WatchOptions) {
    this.options = options;
  }

  async send(position: string, key?: string): Promise<void> {
    this.#next.resolve({ position, key });
    await setImmediate();
  }

  async fail(error: Error): Promise<void> {
    this.#next.resolve(error);
    await setImmediate();
  }

  async *changes(): AsyncGenerator<OutlinedChange, void> {
    for (;;) {
      const line = await this.#next.promise;
      this.#next = Promise.withResolvers();
      if (line instanceof Error) throw line;
      if (line.key === undefined) await this.options.onPosition!(line.position);
      else yield { key: line.key, position: line.position, deleted: 'request' };
    }
  }
}

describe("a gateway's watch", () => {
  let streams: ScriptedStream[];
  let changed: string[];
  let clock: FakeClock;
  let watch: MessageWatch;

  async function select(...texts: string[]): Promise<ScriptedStream> {
    watch.further = keys(...texts);
    await setImmediate();
    return streams.at(-1)!;
  }

  beforeEach(async () => {
    [streams, changed, clock] = [[], [], FakeClock.withRealTurns()];
    const watchOutlines = (options: WatchOptions): AsyncGenerator<OutlinedChange, void> => {
      streams.push(new ScriptedStream(options));
      return streams.at(-1)!.changes();
    };
    watch = new MessageWatch({
      client: { watchOutlines } as unknown as WatchClient,
      clock,
      channels: { kind: 'prefix', text: 'channels/' },
      after: at(1),
      onMessage: () => {},
      onChange: ({ key }) => {
        changed.push(key);
        if (key !== 'setting') return;
        watch.further = keys('a');
        watch.reconnect();
      },
      onLoss: () => changed.push('lost'),
    });
    await setImmediate();
    await streams[0]!.send(at(1));
  });
  afterEach(() => watch.stop());

  it('takes no position from a stream that it has left', async () => {
    const successor = await select('a');
    await successor.send(at(1));
    await streams[0]!.send(at(9));
    await successor.send(at(5), 'a');
    expect([changed, watch.hasReached(at(9))]).to.deep.equal([['a'], false]);
  });

  it('delivers through the old stream until the new one is open, and nothing twice', async () => {
    const successor = await select('a');
    await streams[0]!.send(at(2), 'first');
    expect([changed, watch.covers(keys('a'))]).to.deep.equal([['first'], false]);
    await successor.send(at(1));
    expect([watch.covers(keys('a')), streams[0]!.options.signal!.aborted]).to.deep.equal([true, true]);
    await successor.send(at(2), 'first');
    await successor.send(at(3), 'a');
    expect(changed).to.deep.equal(['first', 'a']);
  });

  it('lets a stream connect, however often the keys change meanwhile', async () => {
    const successor = await select('a');
    await select('a', 'b');
    await select('a', 'b', 'c');
    await successor.send(at(1));
    expect(streams.map(({ options }) => options.key)).to.deep.equal([[], ['a'], ['a', 'b', 'c']]);
  });

  it('does not count on keys that the next stream drops', async () => {
    await (await select('a')).send(at(1));
    await select();
    await select('a');
    expect(watch.covers(keys('a'))).to.equal(false);
  });

  it('keeps the old stream while a node refuses the new one', async () => {
    await (await select('a')).fail(new ShiplogError('overloaded', 'too many watches'));
    await streams[0]!.send(at(2), 'first');
    await clock.advance(250);
    await setImmediate();
    expect([changed, streams[2]!.options.after]).to.deep.equal([['first'], at(2)]);
  });

  it('asks for its own position if a failover comes before the new stream has caught up', async () => {
    const successor = await select('a');
    await streams[0]!.send(at(2), 'first');
    await successor.send(at(1));
    await successor.send(at(3, 2), 'a');
    expect([changed, streams[2]!.options.after]).to.deep.equal([['first'], at(2)]);
  });

  it('reconnects right after the batch that has asked for it', async () => {
    await streams[0]!.send(at(2), 'setting');
    expect(streams.slice(1).map(({ options }) => [options.after, options.key])).to.deep.equal([
      [at(2), ['a']],
    ]);
  });
});
