/**
 * SCAN and KEYS. A listing goes through the ordinary keys in their order, and then through the hashed ones.
 * Clients take a cursor for a number, which can't hold a key. So the gateway remembers what each cursor stands for.
 */
import { PositionLost } from '../../client/index.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { type Words, sizeOfWords } from '../resp/command-parser.ts';
import { type Bytes, type Reply, ReplyError, bytesOfText } from '../resp/reply.ts';
import { type Arguments, parseInteger, syntaxError } from '../commands/command.ts';
import type { Random } from '../../env/random.ts';
import { type Database, despite } from './database.ts';
import { Glob } from './glob.ts';

interface Place {
  readonly isHashed: boolean;
  readonly after?: string;
}

interface Page {
  readonly keys: Bytes[];
  readonly next: Place | undefined;
}

const START: Place = { isHashed: false };
/** COUNT is only a hint, and a small page would cost as much as this one. */
const PAGE_KEYS = 1_000;

export class KeyScans {
  readonly #places = new Map<string, Place>();
  #lastCursor: number;

  constructor(random: Random) {
    // With a random start, the cursor of another gateway or of an earlier process is not mistaken for an own one.
    this.#lastCursor = Math.floor(random.uniform() * 2 ** 48);
  }

  async scan(database: Database, [cursor, ...options]: Arguments): Promise<Reply> {
    const place = cursor === '0' ? START : this.#places.get(cursor);
    if (place === undefined) throw new ReplyError('ERR invalid cursor');
    const { pattern, type } = parseOptions(options);
    if (type !== 'string') return ['0', []];
    const { keys, next } = await pageAt(database, new Glob(pattern), place);
    return [next === undefined ? '0' : this.#cursorOf(next), keys];
  }

  #cursorOf(place: Place): string {
    this.#lastCursor += 1;
    this.#places.set(String(this.#lastCursor), place);
    this.#places.delete(String(this.#lastCursor - GATEWAY_LIMITS.cursorsMax));
    return String(this.#lastCursor);
  }
}

export async function matchingKeys(database: Database, pattern: Bytes): Promise<Reply> {
  const glob = new Glob(pattern);
  const keys: Bytes[] = [];
  let bytes = 0;
  for (let place: Place | undefined = START; place !== undefined;) {
    const page: Page = await pageAt(database, glob, place);
    bytes += sizeOfWords(page.keys);
    if (bytes > GATEWAY_LIMITS.outputBytesMax) throw new ReplyError('ERR too many keys match: use SCAN');
    keys.push(...page.keys);
    place = page.next;
  }
  return keys;
}

function parseOptions(words: Words): { pattern: Bytes; type: string } {
  const options = { pattern: '*', type: 'string' };
  for (let index = 0; index < words.length; index += 2) {
    const [name, value] = [words[index]!.toUpperCase(), words[index + 1]];
    if (value === undefined) throw syntaxError();
    if (name === 'MATCH') options.pattern = value;
    else if (name === 'TYPE') options.type = value.toLowerCase();
    else if (name !== 'COUNT' || parseInteger(value) < 1) throw syntaxError();
  }
  return options;
}

async function pageAt(database: Database, glob: Glob, { isHashed, after }: Place): Promise<Page> {
  const { client, layout } = database;
  const range = isHashed
    ? ({ prefix: layout.hashedPrefix, values: true, bytes: 'base64' } as const)
    : { prefix: layout.prefix + glob.prefix };
  const page = await despite(PositionLost, () => client.page({ ...range, after, limit: PAGE_KEYS }));
  const keys = page.keys
    .filter(({ key }) => key.startsWith(layout.hashedPrefix) === isHashed)
    .map(({ key, value, base64 }) => {
      if (!isHashed) return bytesOfText(key.slice(layout.prefix.length));
      return layout.keyIn(base64 === undefined ? Buffer.from(value!) : Buffer.from(base64, 'base64'));
    })
    .filter((key) => glob.matches(key));
  if (page.next !== undefined) return { keys, next: { isHashed, after: page.next } };
  if (isHashed) return { keys, next: undefined };
  const hashed = await pageAt(database, glob, { isHashed: true });
  return { keys: [...keys, ...hashed.keys], next: hashed.next };
}
