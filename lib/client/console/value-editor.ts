import { type Entry, PreconditionFailed } from '../index.ts';
import type { Access } from './access.ts';
import { ask, byId, element, say, visible } from './page.ts';

/**
 * The editor shows at most this many characters of a value, because browsers take seconds to lay out
 * megabytes of text.
 */
const SHOWN_LENGTH_MAX = 50_000;

/** Edits one value. Every write is conditional on the key being unchanged since the editor loaded it. */
export class ValueEditor {
  readonly #access: Access;
  readonly #onWritten: () => void;
  readonly #form = byId('form', 'editor');
  readonly #key = byId('input', 'key');
  readonly #text = byId('textarea', 'text');
  readonly #note = byId('p', 'editor-note');
  /** The loaded entry, or undefined while the user creates a new key. */
  #entry: Entry | undefined;
  #work: Promise<void> = Promise.resolve();

  constructor(access: Access, onWritten: () => void) {
    this.#access = access;
    this.#onWritten = onWritten;
    this.#form.addEventListener('submit', (event) => {
      event.preventDefault();
      if (!this.#text.readOnly) void this.#inTurn(() => this.#save());
    });
    this.#form.addEventListener('input', () => say(this.#note, 'Not saved yet.'));
    addEventListener('beforeunload', (event) => this.#isChanged && event.preventDefault());
    byId('button', 'reload').addEventListener('click', () => void this.open(this.#entry!.key));
    byId('button', 'delete').addEventListener('click', () => void this.#inTurn(() => this.#delete()));
    byId('button', 'download').addEventListener('click', () => download(this.#entry!));
  }

  open(key: string): Promise<void> {
    return this.#inTurn(async () => {
      if (!(await this.#mayLeave())) return;
      // Hide the form while loading, because anything typed meanwhile would be overwritten.
      this.#form.hidden = true;
      say(this.#note, 'Loading …');
      const found = await this.#access.db.entry(key);
      this.#show(key, found && { ...found, key });
      if (found === undefined) say(this.#note, 'This key is gone. Save to make it anew.');
      this.#text.focus();
    });
  }

  create(prefix: string): Promise<void> {
    return this.#inTurn(async () => {
      if (!(await this.#mayLeave())) return;
      this.#show(prefix, undefined);
      this.#key.focus();
    });
  }

  /** Runs actions one at a time, so that a late response cannot put one key's text under another key. */
  #inTurn(work: () => Promise<void>): Promise<void> {
    return (this.#work = this.#work.then(work).catch((error: unknown) => {
      if (!(error instanceof PreconditionFailed)) return this.#access.report(this.#note, error);
      say(
        this.#note,
        'Nothing was written: ' +
          (this.#entry === undefined
            ? 'this key exists already.'
            : 'the key has changed since you opened it. Copy your text, then reload.'),
        'bad',
      );
    }));
  }

  get #isChanged(): boolean {
    return (
      this.#form.hidden === false && !this.#text.readOnly && this.#text.value !== (this.#entry?.value ?? '')
    );
  }

  async #mayLeave(): Promise<boolean> {
    return !this.#isChanged || ask('Discard your changes?', 'Discard');
  }

  async #save(): Promise<void> {
    const key = this.#entry?.key ?? this.#key.value;
    const { value } = this.#text;
    say(this.#note, 'Saving …');
    const { position } = await this.#access.db.set(key, value, {
      ifPosition: this.#entry?.position ?? null,
      ttl: 'keep',
    });
    // Close the form if the response lacks the write's log position, as with `ackDefault: "memory"`. The next
    // save would need that position to check that nobody else has changed the key.
    if (position === null) this.#form.hidden = true;
    else this.#showFacts(key, { ...this.#entry, key, value, position });
    if (!this.#isChanged) say(this.#note, 'Saved.', 'good');
    this.#onWritten();
  }

  async #delete(): Promise<void> {
    const entry = this.#entry;
    if (entry === undefined || !(await ask(`Delete ${visible(entry.key)}?`, 'Delete'))) return;
    await this.#access.db.del(entry.key, { ifPosition: entry.position });
    this.#form.hidden = true;
    say(this.#note, 'Deleted.', 'good');
    byId('input', 'prefix').focus();
    this.#onWritten();
  }

  #show(key: string, entry: Entry | undefined): void {
    const value = entry?.value ?? '';
    const obstacle =
      value.length > SHOWN_LENGTH_MAX
        ? 'Only the beginning is shown.'
        : value.includes('\r')
          ? 'A browser would drop its carriage returns.'
          : undefined;
    this.#text.value = value.slice(0, SHOWN_LENGTH_MAX);
    this.#text.setSelectionRange(0, 0);
    this.#text.readOnly = byId('button', 'save').hidden = obstacle !== undefined;
    this.#form.hidden = false;
    this.#showFacts(key, entry);
    say(this.#note, obstacle === undefined ? '' : `${obstacle} To change this value, use shiplog edit.`);
  }

  #showFacts(key: string, entry: Entry | undefined): void {
    this.#entry = entry;
    this.#key.value = entry === undefined ? key : visible(key);
    this.#key.readOnly = entry !== undefined;
    for (const id of ['reload', 'download', 'delete']) byId('button', id).hidden = entry === undefined;
    say(byId('p', 'facts'), entry === undefined ? '' : factsOf(entry));
  }
}

function factsOf({ value, position, expires }: Entry): string {
  const { size } = new Blob([value]);
  return (
    `${size.toLocaleString('en')} ${size === 1 ? 'byte' : 'bytes'} · position ${position} · ` +
    (expires === undefined ? 'does not expire' : `expires ${new Date(expires).toLocaleString()}`)
  );
}

function download({ key, value }: Entry): void {
  const href = URL.createObjectURL(new Blob([value], { type: 'text/plain' }));
  element('a', { href, download: `${key}.txt` }).click();
  URL.revokeObjectURL(href);
}
