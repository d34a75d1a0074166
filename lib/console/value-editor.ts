import {
  WHOLE_COLLECTION_BYTES_MAX,
  asOneValue,
  readWholeCollection,
} from '../redis/client/collection-call.ts';
import { PreconditionFailed, isShiplogError } from '../client/index.ts';
import { prefixOfHashedKey } from '../redis/protocol/collection-document.ts';
import { isPageKey, splitPageKey } from '../protocol/pages.ts';
import type { Access } from './access.ts';
import { type PageCopy, copyPages } from './collection-pages.ts';
import { CollectionView } from './collection-view.ts';
import { amount, durationOf, localTime } from './formats.ts';
import type { NodeClock } from './node-clock.ts';
import { byId, download, rememberFocus, say, visible } from './page.ts';
import { ask } from './question.ts';
import { KeyGone, type StoredEntry, readEntry, whileSameValue } from './same-value.ts';
import { type StoredValue, hasPages, isMarked, sizeOf } from './stored-value.ts';
import { ValueField } from './value-field.ts';

interface DeletedEntry extends StoredEntry {
  readonly pages: readonly PageCopy[];
}

/** An ordinary value is in the field, and a collection in the table. Other forms of the gateway are locked in the field. */
type Display = { readonly kind: 'field' | 'table' } | { readonly kind: 'locked'; readonly reason: string };

const FIELD: Display = { kind: 'field' };
const GONE = 'the key is gone. It was deleted, or has expired.';
const TYPED_COLLECTION =
  'This text begins like a stored Redis collection, and a gateway fails on any slip in it.';

export interface ValueEditorListener {
  onWritten(): void;
  /** An action has ended, and this key is open now. */
  onKey(key: string | undefined): void;
}

/** Edits one key. Every write is conditional on the value that the editor has loaded, unless the user waives that. */
export class ValueEditor {
  /** The key that the user has opened or saved, even if it does not exist or could not be loaded. */
  key: string | undefined;
  readonly #access: Access;
  readonly #listener: ValueEditorListener;
  readonly #form = byId('form', 'editor');
  readonly #key = byId('input', 'key');
  readonly #ttl = byId('input', 'ttl');
  readonly #text = byId('textarea', 'text');
  readonly #field = new ValueField(
    { text: this.#text, colors: byId('pre', 'colors'), indent: byId('input', 'indent') },
    'shiplog edit',
  );
  readonly #collection: CollectionView;
  readonly #note = byId('p', 'editor-note');
  readonly #undo = byId('button', 'undo-delete');
  /** The entry that the user has just deleted. With it, an undo needs neither an archive nor the primary's page. */
  #deleted: DeletedEntry | undefined;
  /** The loaded entry, or undefined while the user creates a new key. */
  #entry: StoredEntry | undefined;
  #display = FIELD;
  /** The text with which the field for the key began. The field shows its control characters as escapes. */
  #shownKey = '';
  /** The number of calls of `goTo` that have not ended. */
  #goingCount = 0;
  #work: Promise<void> = Promise.resolve();

  constructor(access: Access, listener: ValueEditorListener) {
    this.#access = access;
    this.#listener = listener;
    this.#collection = new CollectionView(access, (key, success) => {
      listener.onWritten();
      void this.#serialized(() => this.#reloadAfterWrite(key, success));
    });
    this.#form.addEventListener('submit', (event) => {
      event.preventDefault();
      void this.#serialized(() => this.#save());
    });
    this.#form.addEventListener('input', ({ target }) => {
      if ([this.#key, this.#ttl, this.#text].some((field) => field === target)) {
        say(this.#note, 'Not saved yet.');
      }
      this.#offerSave();
    });
    addEventListener('beforeunload', (event) => this.#isChanged && event.preventDefault());
    byId('button', 'reload').addEventListener('click', () => void this.open(this.#entry!.key));
    byId('button', 'delete').addEventListener('click', () => void this.#serialized(() => this.#delete()));
    byId('button', 'download').addEventListener('click', () => void this.#serialized(() => this.#download()));
    this.#undo.addEventListener('click', () => void this.#serialized(() => this.#undoDelete()));
  }

  open(key: string): Promise<void> {
    return this.#serialized(() => this.#load(key));
  }

  /** Loads the open key again after another view has written. Unsaved edits stay. */
  refresh(success?: string): Promise<void> {
    return this.#serialized(async () => {
      if (this.key === undefined) return;
      const restoreFocus = rememberFocus();
      if (!this.#isChanged) await this.#load(this.key, { takesFocus: false });
      restoreFocus(this.#ttl);
      if (success === undefined) return;
      const remark = this.#isChanged
        ? 'The field still has your edits: reload to see it.'
        : this.#note.textContent;
      say(this.#note, `${success} ${remark}`, 'good');
    });
  }

  create(prefix: string): Promise<void> {
    return this.#serialized(async () => {
      if (!(await this.#mayLeave())) return;
      this.key = undefined;
      this.#show(prefix, undefined);
      this.#key.focus();
    });
  }

  /** Opens a key, or closes the editor if there is none. A form that shows this key keeps its edits. */
  goTo(key: string | undefined): Promise<void> {
    this.#goingCount += 1;
    return this.#serialized(async () => {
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
    const { clock } = this.#access;
    say(byId('span', 'deadline'), deadlineOf(expires, clock));
    this.#ttl.placeholder = expires === undefined ? 'never' : clock.timeLeft(expires);
  }

  /** Runs actions one at a time, so that a late response cannot put one key's text under another key. */
  #serialized(work: () => Promise<void>): Promise<void> {
    return (this.#work = this.#work
      .then(work)
      .catch((error: unknown) => this.#report(error))
      .then(() => this.#listener.onKey(this.key)));
  }

  #report(error: unknown): void {
    if (error instanceof KeyGone) {
      return say(this.#note, `Nothing was written: ${GONE} Copy your text, then reload.`, 'bad');
    }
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

  get #typedTtl(): string {
    return durationOf(this.#ttl.value.trim());
  }

  async #mayLeave(): Promise<boolean> {
    return !this.#isChanged || ask('Discard your changes?', 'Discard');
  }

  async #load(key: string, { takesFocus = true } = {}): Promise<void> {
    if (!(await this.#mayLeave())) return;
    this.key = key;
    // Hide the form while loading, because anything typed meanwhile would be overwritten.
    this.#hide('Loading …');
    await this.#read(key);
    if (this.#entry === undefined) {
      const advice = this.#access.mayWrite ? 'Save to make it, or look' : 'Look';
      say(this.#note, `This key does not exist. ${advice} into its history.`);
    }
    if (!takesFocus) return;
    // On a phone, the editor lies below the keys. A field scrolls into view when it gets the focus.
    if (this.#display.kind === 'table') byId('section', 'editor-panel').scrollIntoView({ block: 'nearest' });
    else this.#field.focus();
  }

  async #read(key: string): Promise<void> {
    const entry = await readEntry(this.#access.db, key);
    const display = entry === undefined ? FIELD : await this.#prepareDisplay(entry);
    this.#show(key, entry, display);
  }

  /** Chooses how to show an entry. For a collection, this fills the table. */
  async #prepareDisplay({ key, value }: StoredEntry): Promise<Display> {
    if (isPageKey(key)) {
      return locked(`This is a page of ${visible(splitPageKey(key).rootKey)}. Open that key instead.`);
    }
    if (!isMarked(value) && !hasPages(value) && prefixOfHashedKey(key) === undefined) return FIELD;
    try {
      if (await this.#collection.show(key)) return { kind: 'table' };
    } catch (error) {
      if (!isShiplogError(error, 'damages-collection')) throw error;
      return locked('This collection is damaged. Delete it, or go back to an earlier value in its history.');
    }
    if (isMarked(value)) return locked('The key was deleted or replaced. Reload it.');
    return locked(
      'The Redis gateway has stored this value in its own form. To change it, use a Redis client.',
    );
  }

  /** Shows the key again after a write that has left the field as it was. A typed TTL stays. */
  async #reloadAfterWrite(key: string, success: string): Promise<void> {
    if (key !== this.key) return;
    const ttl = this.#ttl.value;
    await this.#read(key);
    this.#ttl.value = ttl;
    this.#offerSave();
    say(this.#note, this.#entry === undefined ? `${success} The key is gone.` : success, 'good');
  }

  async #close(): Promise<void> {
    const isNewKey = this.key === undefined && !this.#form.hidden;
    if (isNewKey || !(await this.#mayLeave())) return;
    this.key = undefined;
    this.#hide('Choose a key.');
  }

  async #save(): Promise<void> {
    // Enter submits the form even if its button is hidden.
    if (!this.#access.mayWrite) return;
    if (this.#display.kind !== 'field') return this.#saveDeadline();
    const warning =
      this.#field.isChanged && isMarked(this.#field.value) ? TYPED_COLLECTION : this.#field.warning;
    if (warning !== undefined && !(await ask(`${warning} Save it anyway?`, 'Save anyway'))) return;
    // Freeze the form until the response arrives, because the saved entry then replaces its content.
    const restoreFocus = rememberFocus();
    this.#form.inert = true;
    say(this.#note, 'Saving …');
    try {
      await this.#write(this.#typedKey, this.#field.value);
    } finally {
      this.#form.inert = false;
      restoreFocus();
    }
    say(this.#note, 'Saved.', 'good');
  }

  async #saveDeadline(): Promise<void> {
    const { db } = this.#access;
    const { key } = this.#entry!;
    const ttl = this.#typedTtl;
    if (ttl === '') return;
    await whileSameValue(db, this.#entry!, ({ position }) => db.touch(key, ttl, { ifPosition: position }));
    this.#ttl.value = '';
    this.#listener.onWritten();
    await this.#reloadAfterWrite(key, 'Saved.');
  }

  async #write(key: string, value: StoredValue): Promise<void> {
    const { db } = this.#access;
    const ttl = this.#typedTtl || 'keep';
    let old: StoredEntry | undefined;
    const replace = (entry?: StoredEntry): Promise<{ readonly position: string | null }> => {
      old = entry;
      return db.set(key, value, { ifPosition: entry?.position ?? null, ttl });
    };
    const { position } = await (this.#entry ? whileSameValue(db, this.#entry, replace) : replace());
    this.key = key;
    this.#listener.onWritten();
    // Close the form if the response lacks the write's log position, as with `ackDefault: "memory"`. The next
    // save would need that position to check that nobody else has changed the key.
    if (position === null) return this.#hide('');
    this.#show(key, { ...old, key, value, position });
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

  async #download(): Promise<void> {
    if (this.#entry === undefined) return;
    const { key, value } = this.#entry;
    if (!hasPages(value)) return download(key, value);
    if (sizeOf(value) > WHOLE_COLLECTION_BYTES_MAX) {
      return say(this.#note, 'This collection is too large for a browser. Use shiplog export.', 'bad');
    }
    say(this.#note, 'Reading all members …');
    const whole = await readWholeCollection((request) => this.#access.db.readMembers(key, request));
    download(key, asOneValue(whole));
    const remark = whole.hasChanged
      ? ' The key has changed meanwhile, so some may be missing or repeated.'
      : '';
    say(
      this.#note,
      `Downloaded ${amount(whole.members.length, 'member')}.${remark}`,
      remark === '' ? 'good' : 'bad',
    );
  }

  async #delete(): Promise<void> {
    const entry = this.#entry;
    if (entry === undefined) return;
    const pages = await copyPages(this.#access.db, entry.key, entry.value);
    const remark = pages === undefined ? ' There will be no Undo button for this large collection.' : '';
    if (!(await ask(`Delete ${visible(entry.key)}?${remark}`, 'Delete'))) return;
    const { db } = this.#access;
    try {
      const deleted = await whileSameValue(db, entry, async (present) => {
        await db.del(entry.key, { ifPosition: present.position });
        return present;
      });
      this.#showDeleted('Deleted.', pages && { ...deleted, pages });
    } catch (error) {
      if (error instanceof KeyGone) return this.#showGone();
      if (!(error instanceof PreconditionFailed)) throw error;
      await this.#deleteChanged(entry.key);
    }
  }

  /** A busy queue changes between any read and delete. So this delete has no condition, and no copy to put back. */
  async #deleteChanged(key: string): Promise<void> {
    const question = `${visible(key)} has changed since you opened it. Delete it anyway? There will be no Undo button.`;
    if (!(await ask(question, 'Delete anyway'))) {
      return say(this.#note, 'Nothing was deleted. Reload the key to see how it has changed.', 'bad');
    }
    if (!(await this.#access.db.del(key))) return this.#showGone();
    this.#showDeleted('Deleted. Its history has the last value.', undefined);
  }

  #showGone(): void {
    say(this.#note, `Nothing was deleted: ${GONE}`, 'bad');
    this.#listener.onWritten();
  }

  #showDeleted(note: string, deleted: DeletedEntry | undefined): void {
    this.key = undefined;
    this.#hide(note, 'good');
    this.#offerUndo(deleted);
    this.#undo.focus();
    this.#listener.onWritten();
  }

  async #undoDelete(): Promise<void> {
    if (this.#deleted === undefined) return;
    const { key, value, expires, pages } = this.#deleted;
    try {
      await this.#access.db.batch([...pages, { set: key, value, expires, ifAbsent: true }]);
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

  #offerUndo(deleted: DeletedEntry | undefined): void {
    this.#deleted = deleted;
    this.#undo.hidden = deleted === undefined;
  }

  /** Of a table or a locked value, the form saves only the TTL. */
  #offerSave(): void {
    byId('button', 'save').hidden = this.#display.kind !== 'field' && this.#ttl.value === '';
  }

  #show(key: string, entry: StoredEntry | undefined, display = FIELD): void {
    const restoreFocus = rememberFocus();
    this.#entry = entry;
    this.#display = display;
    this.#shownKey = key;
    this.#offerUndo(undefined);
    byId('button', 'show-history').hidden = this.key === undefined;
    this.#key.value = visible(key);
    this.#key.readOnly = entry !== undefined || !this.#access.mayWrite;
    this.#ttl.readOnly = !this.#access.mayWrite;
    this.#ttl.value = '';
    for (const id of ['reload', 'download', 'delete']) byId('button', id).hidden = entry === undefined;
    this.#form.hidden = false;
    say(
      byId('span', 'size'),
      entry === undefined ? '' : `${amount(sizeOf(entry.value), 'byte')} · position ${entry.position} · `,
    );
    byId('span', 'deadline').hidden = entry === undefined;
    this.showDeadline();
    this.#offerSave();
    this.#showValue(entry?.value ?? '', display);
    restoreFocus(this.#ttl);
  }

  #showValue(value: StoredValue, display: Display): void {
    if (display.kind === 'table') {
      this.#field.show('', 'The table has the members.');
      return say(this.#note, '');
    }
    this.#collection.hide();
    byId('label', 'text-label').textContent = typeof value === 'string' ? 'Text' : 'Bytes';
    say(this.#note, this.#field.show(value, display.kind === 'locked' ? display.reason : undefined));
    this.#text.readOnly ||= !this.#access.mayWrite;
  }

  #hide(note: string, tone?: 'good'): void {
    this.#entry = undefined;
    this.#form.hidden = true;
    this.#offerUndo(undefined);
    say(this.#note, note, tone);
  }
}

function locked(reason: string): Display {
  return { kind: 'locked', reason };
}

function deadlineOf(expires: string | undefined, clock: NodeClock): string {
  if (expires === undefined) return 'does not expire';
  return `${clock.hasPassed(expires) ? 'expired' : 'expires'} ${localTime(expires)}`;
}
