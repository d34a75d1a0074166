import { expect } from 'chai';
import { KIB, MIB } from '../../../lib/base/limits.ts';
import { Deliveries } from '../../../lib/redis/gateway/messages/deliveries.ts';
import { Subscriber } from '../../../lib/redis/gateway/messages/subscriber.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('a burst of messages for subscribers that do not read', () => {
  it('stays near the limit of memory, although it arrives in one turn of the event loop', () => {
    const bytesMax = 16 * MIB;
    const subscribers = new Set<Subscriber>();
    let heldBytes = 0;
    let peakBytes = 0;
    while (subscribers.size < 200) {
      const outlet = {
        unsentBytes: 0,
        push({ length }: string): void {
          this.unsentBytes += length;
          heldBytes += length;
          peakBytes = Math.max(peakBytes, heldBytes);
        },
        evict(): void {
          heldBytes -= this.unsentBytes;
        },
        pushShared: (): void => expect.fail('small messages are not shared'),
        end: (): void => {},
      };
      subscribers.add(new Subscriber(outlet, { version: 2 }));
    }
    const deliveries = new Deliveries({
      clock: new FakeClock(),
      bytesMax,
      onEvicted(subscriber) {
        subscribers.delete(subscriber);
        deliveries.forget(subscriber);
      },
    });
    for (let count = 0; count < 100; count += 1) {
      deliveries.send(subscribers, ['message', 'news', 'x'.repeat(8 * KIB)]);
    }
    deliveries.flush();
    expect(peakBytes).to.be.within(bytesMax, 1.5 * bytesMax);
  });
});
