import { hexDump } from './hex-dump.ts';
import { JSON_TOKEN, compactJson, indentJson, isJsonDocument } from './json-text.ts';
import { element } from './page.ts';
import { SHOWN_BYTES_MAX, SHOWN_LENGTH_MAX, type StoredValue } from './stored-value.ts';

/** Longer JSON has no colours, because the field paints them anew at each keystroke. */
const COLORED_LENGTH_MAX = 10_000;
/** A narrower field has no room for the usual 16 bytes in a line of hex. */
const WIDE_PIXELS_MIN = 520;

/** The text area lies on top of `colors` in one box. The checkbox `indent` lies in its label. */
export interface FieldElements {
  readonly text: HTMLTextAreaElement;
  readonly colors: HTMLPreElement;
  readonly indent: HTMLInputElement;
}

/** Shows a value as text, as indented JSON or in hex, and turns the user's edits back into a value. */
export class ValueField {
  readonly #text: HTMLTextAreaElement;
  readonly #colors: HTMLPreElement;
  readonly #indent: HTMLInputElement;
  readonly #otherEditor: string;
  #stored: StoredValue = '';
  /** True if the stored value is JSON on one line. The field offers to indent only such a value. */
  #isJsonLine = false;
  #lineBytes = 16;

  /** @param otherEditor names the program that can change a text which this field can't. */
  constructor({ text, colors, indent }: FieldElements, otherEditor: string) {
    this.#text = text;
    this.#colors = colors;
    this.#indent = indent;
    this.#otherEditor = otherEditor;
    this.#text.addEventListener('input', () => this.#paint());
    this.#indent.addEventListener('change', () => this.#toggleIndent());
    new ResizeObserver(() => this.#fitHex()).observe(this.#text.parentElement!);
  }

  /** The value to store. Indented JSON goes back onto one line, and an unedited value stays as it is. */
  get value(): StoredValue {
    if (!this.isChanged) return this.#stored;
    const text = this.#text.value;
    return this.#isIndented && isJsonDocument(text) ? compactJson(text) : text;
  }

  get isChanged(): boolean {
    return !this.#text.readOnly && this.#text.value !== this.#storedText(this.#isIndented);
  }

  /** Says which form of the stored value the edits break. It is undefined if they break none. */
  get warning(): string | undefined {
    if (!this.isChanged) return undefined;
    const isBroken = isJsonDocument(this.#stored as string) && !isJsonDocument(this.#text.value);
    return isBroken ? 'The text is no longer JSON.' : undefined;
  }

  /**
   * @param obstacle says why the value can't be edited here, and is empty if it can.
   * @returns the obstacle.
   */
  show(value: StoredValue, obstacle = obstacleOf(value, this.#otherEditor)): string {
    const isText = typeof value === 'string';
    this.#fitHex();
    this.#stored = value;
    this.#isJsonLine =
      isText && value.length <= SHOWN_LENGTH_MAX && !value.trimEnd().includes('\n') && isJsonDocument(value);
    this.#text.value = this.#storedText(this.#isIndented);
    this.#text.readOnly = obstacle !== '';
    this.#text.wrap = isText ? 'soft' : 'off';
    this.#text.setSelectionRange(0, 0);
    this.#indent.parentElement!.hidden = !this.#isJsonLine;
    this.#paint();
    return obstacle;
  }

  /** Focuses the field, and scrolls to the beginning of the value. */
  focus(): void {
    this.#text.focus();
    this.#text.scrollTo(0, 0);
    this.#text.parentElement!.scrollTo(0, 0);
  }

  get #isIndented(): boolean {
    return this.#isJsonLine && this.#indent.checked;
  }

  #storedText(isIndented: boolean): string {
    const stored = this.#stored;
    if (typeof stored !== 'string') return hexDump(stored.subarray(0, SHOWN_BYTES_MAX), this.#lineBytes);
    return isIndented ? indentJson(stored) : stored.slice(0, SHOWN_LENGTH_MAX);
  }

  /** Chooses the number of bytes in a line of hex. The style sheet then shrinks the font until a line fits. */
  #fitHex(): void {
    const lineBytes = this.#text.parentElement!.offsetWidth < WIDE_PIXELS_MIN ? 8 : 16;
    if (lineBytes === this.#lineBytes) return;
    this.#lineBytes = lineBytes;
    this.#text.style.setProperty('--line-bytes', String(lineBytes));
    if (typeof this.#stored !== 'string') this.#text.value = this.#storedText(false);
  }

  #toggleIndent(): void {
    const isIndented = this.#isIndented;
    const text = this.#text.value;
    if (this.#text.readOnly || text === this.#storedText(!isIndented)) {
      this.#text.value = this.#storedText(isIndented);
    } else if (isJsonDocument(text)) {
      this.#text.value = isIndented ? indentJson(text) : compactJson(text);
    }
    this.#paint();
  }

  /** A text area has only one colour. For JSON, its text is transparent, and a coloured copy lies behind it. */
  #paint(): void {
    const text = this.#text.value;
    const colors = this.#colors;
    colors.hidden = text.length > COLORED_LENGTH_MAX || !isJsonDocument(text);
    colors.replaceChildren(...(colors.hidden ? [] : coloredJson(text)));
  }
}

function obstacleOf(value: StoredValue, otherEditor: string): string {
  if (typeof value !== 'string') {
    return value.length > SHOWN_BYTES_MAX
      ? 'This value is not text. Only its beginning is shown: download it to see all.'
      : 'This value is not text.';
  }
  const advice = `To change this value, use ${otherEditor}.`;
  if (value.length > SHOWN_LENGTH_MAX) return `Only the beginning is shown. ${advice}`;
  return value.includes('\r') ? `A browser would drop its carriage returns. ${advice}` : '';
}

function coloredJson(text: string): readonly (Node | string)[] {
  const tokens = [...text.matchAll(JSON_TOKEN)];
  const parts: (Node | string)[] = [];
  let end = 0;
  for (const [number, { 0: token, index }] of tokens.entries()) {
    const className = colorOf(token, tokens[number + 1]?.[0]);
    parts.push(text.slice(end, index), element('span', { className }, token));
    end = index + token.length;
  }
  // The added line break gives the copy the height of the text area, which shows an empty last line.
  return [...parts, text.slice(end), '\n'];
}

function colorOf(token: string, nextToken: string | undefined): string {
  if (token.startsWith('"')) return nextToken === ':' ? 'first' : 'good';
  return '{}[],:'.includes(token) ? '' : 'second';
}
