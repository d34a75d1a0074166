import { textOf } from '../client/calls/bytes.ts';
import { type Entry, PreconditionFailed } from '../client/index.ts';
import type { Access } from './access.ts';
import { amount } from './formats.ts';
import { ask, byId, download, hasPassed, say, timeLeft, visible } from './page.ts';
import { type StoredValue, sizeOf } from './stored-value.ts';
import { ValueField } from './value-field.ts';

type StoredEntry = Entry<StoredValue>;

export interface ValueEditorListener {
  onWritten(): void;
  /** An action has ended, and this key is open now. */
  onKey(key: string | undefined): void;
}

/** Edits one key. Every write is conditional on the key being unchanged since the editor loaded it. */
export class ValueEditor {
  /** The key that the user has opened or saved, even if it does not exist or could not be loaded. */
  key: string | undefined;
  readonly #access: Access;
  readonly #listener: ValueEditorListener;
  readonly #form = byId('form', 'editor');
  readonly #key = byId('input', 'key');
  readonly #ttl = byId('input', 'ttl');
  readonly #field = new ValueField();
  readonly #note = byId('p', 'editor-note');
  readonly #undo = byId('button', 'undo-delete');
  /** The entry that the user has just deleted. With it, an undo needs neither an archive nor the primary's page. */
  #deleted: StoredEntry | undefined;
  /** The loaded entry, or undefined while the user creates a new key. */
  #entry: StoredEntry | undefined;
  /** The text with which the field for the key began. The field shows its control characters as escapes. */
  #shownKey = '';
  /** The number of calls of `goTo` that have not ended. */
  #goingCount = 0;
  #work: Promise<void> = Promise.resolve();

  constructor(access: Access, listener: ValueEditorListener) {
    this.#access = access;
    this.#listener = listener;
    this.#form.addEventListener('submit', (event) => {
      event.preventDefault();
      void this.#inTurn(() => this.#save());
    });
    this.#form.addEventListener('input', ({ target }) => {
      if (target !== byId('input', 'indent')) say(this.#note, 'Not saved yet.');
    });
    addEventListener('beforeunload', (event) => this.#isChanged && event.preventDefault());
    byId('button', 'reload').addEventListener('click', () => void this.open(this.#entry!.key));
    byId('button', 'delete').addEventListener('click', () => void this.#inTurn(() => this.#delete()));
    byId('button', 'download').addEventListener('click', () =>
      download(this.#entry!.key, this.#entry!.value),
    );
    this.#undo.addEventListener('click', () => void this.#inTurn(() => this.#undoDelete()));
  }

  open(key: string): Promise<void> {
    return this.#inTurn(() => this.#load(key));
  }

  /** Loads the open key again after another view has written. Unsaved edits stay. */
  refresh(success?: string): Promise<void> {
    return this.#inTurn(async () => {
      if (this.key === undefined) return;
      if (!this.#isChanged) await this.#load(this.key);
      if (success === undefined) return;
      const remark = this.#isChanged
        ? 'The field still has your edits: reload to see it.'
        : this.#note.textContent;
      say(this.#note, `${success} ${remark}`, 'good');
    });
  }

  create(prefix: string): Promise<void> {
    return this.#inTurn(async () => {
      if (!(await this.#mayLeave())) return;
      this.key = undefined;
      this.#show(prefix, undefined);
      this.#key.focus();
    });
  }

  /** Opens a key, or closes the editor if there is none. A form that shows this key keeps its edits. */
  goTo(key: string | undefined): Promise<void> {
    this.#goingCount += 1;
    return this.#inTurn(async () => {
      try {
        if (key === undefined) await this.#close();
        else if (key !== this.key || this.#form.hidden) await this.#load(key);
      } finally {
        this.#goingCount -= 1;
      }
    });
  }

  /** True until the editor has reached the key of the latest `goTo`, or the user has chosen to stay. */
  get isUnderWay(): boolean {
    return this.#goingCount > 0;
  }

  /** Shows the deadline of the open key, and the time that is left until then. */
  showDeadline(): void {
    const expires = this.#entry?.expires;
    say(byId('span', 'deadline'), deadlineOf(expires));
    this.#ttl.placeholder = expires === undefined ? 'never' : timeLeft(expires);
  }

  /** Runs actions one at a time, so that a late response cannot put one key's text under another key. */
  #inTurn(work: () => Promise<void>): Promise<void> {
    return (this.#work = this.#work
      .then(work)
      .catch((error: unknown) => this.#report(error))
      .then(() => this.#listener.onKey(this.key)));
  }

  #report(error: unknown): void {
    if (!(error instanceof PreconditionFailed)) return this.#access.report(this.#note, error);
    const reason =
      this.#entry === undefined
        ? 'this key exists already.'
        : 'the key has changed since you opened it. Copy your text, then reload.';
    say(this.#note, `Nothing was written: ${reason}`, 'bad');
  }

  get #isChanged(): boolean {
    return this.#form.hidden === false && (this.#field.isChanged || this.#ttl.value !== '');
  }

  get #typedKey(): string {
    if (this.#entry !== undefined) return this.#entry.key;
    let key = this.#key.value;
    for (const character of new Set(this.#shownKey)) {
      key = key.replaceAll(visible(character), () => character);
    }
    return key;
  }

  async #mayLeave(): Promise<boolean> {
    return !this.#isChanged || ask('Discard your changes?', 'Discard');
  }

  async #load(key: string): Promise<void> {
    if (!(await this.#mayLeave())) return;
    this.key = key;
    // Hide the form while loading, because anything typed meanwhile would be overwritten.
    this.#hide('Loading …');
    const found = await this.#access.db.entryBytes(key);
    this.#show(key, found && { ...found, key, value: textOf(found.value) ?? found.value });
    if (found === undefined) {
      say(this.#note, 'This key does not exist. Save to make it, or look into its history.');
    }
    this.#field.focus();
  }

  async #close(): Promise<void> {
    const isNewKey = this.key === undefined && !this.#form.hidden;
    if (isNewKey || !(await this.#mayLeave())) return;
    this.key = undefined;
    this.#hide('Choose a key, or make a new one.');
  }

  async #save(): Promise<void> {
    const { warning } = this.#field;
    if (warning !== undefined && !(await ask(`${warning} Save it anyway?`, 'Save anyway'))) return;
    // Freeze the form until the response arrives, because the saved entry then replaces its content.
    const focused = document.activeElement as HTMLElement | null;
    this.#form.inert = true;
    say(this.#note, 'Saving …');
    try {
      await this.#write(this.#typedKey, this.#field.value);
    } finally {
      this.#form.inert = false;
      focused?.focus();
    }
    say(this.#note, 'Saved.', 'good');
  }

  async #write(key: string, value: StoredValue): Promise<void> {
    const { db } = this.#access;
    const ttl = this.#ttl.value.trim() || 'keep';
    const { position } = await db.set(key, value, { ifPosition: this.#entry?.position ?? null, ttl });
    this.key = key;
    this.#listener.onWritten();
    // Close the form if the response lacks the write's log position, as with `ackDefault: "memory"`. The next
    // save would need that position to check that nobody else has changed the key.
    if (position === null) return this.#hide('');
    this.#show(key, { ...this.#entry, key, value, position });
    if (ttl !== 'keep') await this.#loadDeadline({ key, value, position });
  }

  /**
   * Shows the deadline that the node has computed by its own clock. A listing tells it without sending the
   * value again. If the listing fails or lacks the key, the form closes, because it has the old deadline.
   */
  async #loadDeadline(saved: StoredEntry): Promise<void> {
    const page = await this.#access.db.page({ prefix: saved.key, limit: 1 }).catch(() => undefined);
    const listed = page?.keys[0];
    if (listed?.key === saved.key) this.#show(saved.key, { ...listed, ...saved });
    else this.#hide('');
  }

  async #delete(): Promise<void> {
    const entry = this.#entry;
    if (entry === undefined || !(await ask(`Delete ${visible(entry.key)}?`, 'Delete'))) return;
    await this.#access.db.del(entry.key, { ifPosition: entry.position });
    this.key = undefined;
    this.#hide('Deleted.', 'good');
    this.#offerUndo(entry);
    this.#undo.focus();
    this.#listener.onWritten();
  }

  async #undoDelete(): Promise<void> {
    if (this.#deleted === undefined) return;
    const { key, value, expires } = this.#deleted;
    try {
      await this.#access.db.set(key, value, { ifAbsent: true, ...(expires !== undefined && { expires }) });
    } catch (error) {
      if (!(error instanceof PreconditionFailed)) throw error;
      await this.#load(key);
      return say(
        this.#note,
        'Nothing was written: the key has a new value. Its history has the old one.',
        'bad',
      );
    }
    this.#listener.onWritten();
    await this.#load(key);
    if (this.#entry !== undefined) say(this.#note, `The key is back. ${this.#note.textContent}`, 'good');
    else if (expires !== undefined) {
      say(this.#note, 'The key has expired meanwhile. Its history has the value.', 'bad');
    }
  }

  #offerUndo(deleted: StoredEntry | undefined): void {
    this.#deleted = deleted;
    this.#undo.hidden = deleted === undefined;
  }

  #show(key: string, entry: StoredEntry | undefined): void {
    this.#entry = entry;
    this.#shownKey = key;
    this.#offerUndo(undefined);
    byId('button', 'show-history').hidden = this.key === undefined;
    this.#key.value = visible(key);
    this.#key.readOnly = entry !== undefined;
    this.#ttl.value = '';
    for (const id of ['reload', 'download', 'delete']) byId('button', id).hidden = entry === undefined;
    this.#form.hidden = false;
    say(
      byId('span', 'size'),
      entry === undefined ? '' : `${amount(sizeOf(entry.value), 'byte')} · position ${entry.position} · `,
    );
    byId('span', 'deadline').hidden = entry === undefined;
    this.showDeadline();
    say(this.#note, this.#field.show(entry?.value ?? ''));
  }

  #hide(note: string, tone?: 'good'): void {
    this.#entry = undefined;
    this.#form.hidden = true;
    this.#offerUndo(undefined);
    say(this.#note, note, tone);
  }
}

function deadlineOf(expires: string | undefined): string {
  if (expires === undefined) return 'does not expire';
  return `${hasPassed(expires) ? 'expired' : 'expires'} ${new Date(expires).toLocaleString()}`;
}
