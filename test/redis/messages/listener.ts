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
}
