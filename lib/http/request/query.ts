/** Parses a query string. An invalid parameter causes a ShiplogError. */
import { parseDuration } from '../../base/duration.ts';
import { ShiplogError, unexpectedText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyRange } from '../../protocol/key-range.ts';

/** The query parameters that select a range of keys. */
export const RANGE_PARAMETERS = ['prefix', 'from', 'before'] as const;

export class Query extends Map<string, string> {
  /**
   * Parses the text after the question mark. A repeated name is refused, because either value could be meant.
   */
  constructor(encoded: string) {
    super();
    for (const field of encoded.split('&')) {
      if (field === '') continue;
      const equals = field.indexOf('=');
      const name = decodeField(equals === -1 ? field : field.slice(0, equals));
      if (this.has(name)) throw new ShiplogError('bad-request', `the query names ${quoted(name)} twice`);
      this.set(name, equals === -1 ? '' : decodeField(field.slice(equals + 1)));
    }
  }

  /** Returns a parameter that must match `pattern`, or undefined if it is absent. */
  matching(name: string, pattern: RegExp, expected: string): string | undefined {
    const text = this.get(name);
    if (text !== undefined && !pattern.test(text)) throw unexpectedText(name, text, expected);
    return text;
  }

  flag(name: string, fallback = false): boolean {
    return (this.matching(name, /^(?:true|false)$/, 'true or false') ?? String(fallback)) === 'true';
  }

  /** Returns a duration parameter, rounded up to whole milliseconds, or undefined if it is absent. */
  durationMs(name: string, msMax = Infinity): number | undefined {
    const text = this.get(name);
    if (text === undefined) return undefined;
    const ms = parseDuration(text);
    if (typeof ms === 'string') throw unexpectedText(name, text, `a duration like 500ms, 5s or 2m${ms}`);
    if (ms > msMax) {
      throw new ShiplogError('bad-request', `${name} is ${text}, expected at most ${msMax / 1_000}s`);
    }
    return Math.ceil(ms);
  }

  /**
   * Returns the values of the parameters in `names`, and skips absent ones.
   * @throws ShiplogError `bad-key` if a value is longer than a key may be.
   */
  keyTexts<Name extends string>(names: readonly Name[]): Partial<Record<Name, string>> {
    const present = names.filter((name) => this.has(name));
    for (const name of present) {
      const bytes = Buffer.byteLength(this.get(name)!);
      if (bytes > LIMITS.keyBytesMax) {
        throw new ShiplogError(
          'bad-key',
          `${name} is ${bytes} bytes long, expected at most ${LIMITS.keyBytesMax}, as keys are`,
        );
      }
    }
    return Object.fromEntries(present.map((name) => [name, this.get(name)])) as Partial<Record<Name, string>>;
  }

  /**
   * Returns the range of keys that a request writes. A request for all keys must say so with `all=yes`.
   * @param verb says in error messages what the request does with the keys.
   * @throws ShiplogError `bad-request`, `bad-key`.
   */
  writtenRange(verb: string): KeyRange {
    const range = this.keyTexts(RANGE_PARAMETERS);
    const isNarrow = Object.values(range).some((text) => text !== '');
    if (!isNarrow && this.get('all') !== 'yes') {
      throw new ShiplogError(
        'bad-request',
        `this would ${verb} all keys: say so with all=yes, or name a prefix`,
      );
    }
    if (isNarrow && this.has('all')) {
      throw new ShiplogError(
        'bad-request',
        `all can't be combined with prefix, from or before: it would ${verb} every key`,
      );
    }
    return range;
  }
}

function decodeField(field: string): string {
  try {
    return decodeURIComponent(field.replaceAll('+', ' '));
  } catch {
    throw new ShiplogError(
      'bad-request',
      `the query holds ${quoted(field)}, which is not percent-encoded UTF-8`,
    );
  }
}

/** Quotes a text for an error message, on one line and truncated to 60 characters. */
export function quoted(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}…` : text);
}
