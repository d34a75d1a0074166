import { Wire } from '../wire.ts';

/** A connection whose messages a test reads as lines of arguments. */
export class Listener extends Wire {
  static async on(port: number, ...command: readonly string[]): Promise<Listener> {
    const listener = new Listener(port);
    await listener.call(...command);
    return listener;
  }

  /** Returns the payloads of the next messages. A payload must have no line end. */
  async payloads(count: number): Promise<string[]> {
    return (await this.take(count)).map((message) => message.split('\r\n').at(-2)!);
  }

  /**
   * Returns "CHANNEL PAYLOAD" for each event of the writes so far. The listener must have subscribed to the channel
   * `end`, whose message marks their end.
   */
  async events(writer: Wire): Promise<string[]> {
    await writer.call('publish', 'end', 'end');
    const events = [];
    for (;;) {
      const lines = (await this.take(1))[0]!.split('\r\n');
      if (lines.at(-4) === 'end') return events;
      events.push(`${lines.at(-4)} ${lines.at(-2)}`);
    }
  }

  static async onEvents(port: number, ...patterns: readonly string[]): Promise<Listener> {
    const listener = await Listener.on(port, 'subscribe', 'end');
    for (const pattern of patterns) await listener.call('psubscribe', pattern);
    return listener;
  }
}
