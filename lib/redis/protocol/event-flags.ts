/**
 * Redis' setting `notify-keyspace-events`. It is stored in the cluster, so that all gateways of one prefix
 * share it, and it outlasts their restarts. lib/redis/gateway/messages/README.md explains the design.
 */

export const DEFAULT_GATEWAY_PREFIX = 'redis/';

/** The classes of events for which `A` stands, in the order of CONFIG GET. */
const ALL_CLASSES = 'g$lshzxetd';

export class EventFlags {
  static readonly NONE = new EventFlags('');
  readonly #letters: string;

  private constructor(letters: string) {
    this.#letters = letters;
  }

  /** Returns undefined if the text has an unknown letter. */
  static parse(text: string): EventFlags | undefined {
    const letters = new Set([...new Set(text)].join('').replace('A', ALL_CLASSES));
    const known = `${ALL_CLASSES}nKEm`.split('').filter((letter) => letters.has(letter));
    return known.length === letters.size ? new EventFlags(known.join('')) : undefined;
  }

  /** A missing or invalid value turns the events off. */
  static stored(value: string | Uint8Array | undefined): EventFlags {
    return EventFlags.parse(Buffer.from(value ?? '').toString()) ?? EventFlags.NONE;
  }

  has(letter: string): boolean {
    return this.#letters.includes(letter);
  }

  /** Returns true if events of one of these classes are sent, on either kind of channel. */
  sends(classes = ALL_CLASSES): boolean {
    return (this.has('K') || this.has('E')) && classes.split('').some((letter) => this.has(letter));
  }

  /** As in Valkey, `A` hides `n`. */
  toString(): string {
    return this.#letters.replace(ALL_CLASSES, 'A').replace('An', 'A');
  }
}
