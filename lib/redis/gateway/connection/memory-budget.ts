/**
 * Limits the memory that all connections together use for commands and replies. At the limit, connections
 * with large buffers stop reading. If usage stays above the limit for a second, or exceeds it by half, the
 * connection that uses the most memory is closed.
 */
import type { Clock, Timer } from '../../../env/time/clock.ts';

export interface MemoryConsumer {
  /** Called when the total memory use has fallen below the limit again. */
  resume(): void;
  /** Must close the connection. */
  evict(reason: string): void;
}

const EVICTION_DELAY_MS = 1_000;
const OVERDRAFT_FACTOR = 1.5;

export class MemoryBudget {
  readonly bytesMax: number;
  readonly #clock: Clock;
  readonly #held = new Map<MemoryConsumer, number>();
  #totalBytes = 0;
  #eviction: Timer | undefined;

  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock;
    this.bytesMax = bytesMax;
  }

  get totalBytes(): number {
    return this.#totalBytes;
  }

  get isFull(): boolean {
    return this.#totalBytes > this.bytesMax;
  }

  add(consumer: MemoryConsumer): void {
    this.#held.set(consumer, 0);
  }

  remove(consumer: MemoryConsumer): void {
    this.#forget(consumer);
    this.#enforce(OVERDRAFT_FACTOR * this.bytesMax);
  }

  /** Records a connection's memory use, which may evict connections at once. */
  note(consumer: MemoryConsumer, bytes: number): void {
    const before = this.#held.get(consumer);
    if (before === undefined) return;
    this.#held.set(consumer, bytes);
    this.#totalBytes += bytes - before;
    this.#enforce(OVERDRAFT_FACTOR * this.bytesMax);
  }

  #enforce(toleratedBytes: number): void {
    while (this.#totalBytes > toleratedBytes) this.#evictLargest();
    if (this.isFull) {
      this.#eviction ??= this.#clock.setTimer(EVICTION_DELAY_MS, () => this.#enforce(this.bytesMax));
    } else if (this.#eviction !== undefined) {
      this.#eviction.cancel();
      this.#eviction = undefined;
      this.#clock.defer(() => this.#held.forEach((_bytes, consumer) => consumer.resume()));
    }
  }

  #evictLargest(): void {
    const [consumer] = [...this.#held].reduce((largest, each) => (each[1] > largest[1] ? each : largest));
    this.#forget(consumer);
    consumer.evict(
      `it held most of the ${this.bytesMax} bytes that --memory allows for commands and replies`,
    );
  }

  #forget(consumer: MemoryConsumer): void {
    this.#totalBytes -= this.#held.get(consumer) ?? 0;
    this.#held.delete(consumer);
  }
}
