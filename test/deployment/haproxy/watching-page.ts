/** The browser example of docs/use/watch.md, run in a process of its own with the EventSource of Node.js. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../../support/cluster.ts';
import { TestProcess } from '../../support/test-process.ts';

const MANUAL = join(import.meta.dirname, '../../../docs/use/watch.md');
const NEW_SOURCE = 'new EventSource';

export class WatchingPage {
  readonly #process: TestProcess;

  /** @param origin is the address from which the page was loaded. */
  constructor(origin: string) {
    const [, example] = /^```js\n([\s\S]*?)^```$/m.exec(readFileSync(MANUAL, 'utf8'))!;
    const program = `
      const render = (orders) => console.log(JSON.stringify([...orders]));
      class EventSource extends globalThis.EventSource {
        constructor(path) {
          super(new URL(path, '${origin}'));
          console.log('${NEW_SOURCE}');
        }
      }
      // A page stays open while it waits.
      setInterval(() => {}, 1000);
      ${example}
    `;
    const flags = ['--experimental-eventsource', '--no-warnings', '--input-type=module'];
    this.#process = new TestProcess([process.execPath, ...flags, '--eval', program]);
  }

  /** How many EventSources the page has made. */
  get sourceCount(): number {
    return this.#process.output.split('\n').filter((line) => line === NEW_SOURCE).length;
  }

  /** Resolves when the page has printed this text: the orders that it renders, or a warning. */
  async untilPrinted(text: string): Promise<void> {
    await eventually(async () => this.#process.output.includes(text)).catch((cause: unknown) => {
      throw new Error(`the page did not print ${text}, but: ${this.#process.output}`, { cause });
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#process.stop();
  }
}
