import { CodedError } from '../base/coded-error.ts';
import { bytesIn } from '../client/calls/bytes.ts';
import type { MemberText } from '../redis/protocol/collection-document.ts';
import type { MarkedType } from '../protocol/collection-mark.ts';
import { partsOf, readableText } from '../redis/protocol/member-text.ts';
import type { Access } from './access.ts';
import { JSON_TOKEN, isJsonDocument } from './json-text.ts';
import { LOOKS, pairsOf } from './member-cells.ts';
import type { MemberChange, MemberRow } from './member-change.ts';
import { download, element, say, visible } from './page.ts';
import { ask } from './question.ts';
import { SHOWN_LENGTH_MAX, type StoredValue } from './stored-value.ts';
import { ValueField } from './value-field.ts';

/** The labels of the dialog's line, if the type has one, and of its large field. */
const LABELS: Readonly<Record<MarkedType, readonly [line: string | undefined, field: string]>> = {
  hash: ['Field', 'Value'],
  set: [undefined, 'Member'],
  zset: ['Score', 'Member'],
  list: [undefined, 'Item'],
  stream: ['ID', 'Fields, as JSON'],
};
const NEW_FIELDS = '{"name":"value"}';

/** Shows one member whole, and lets the user change it or type a new one. */
export class MemberDialog {
  readonly #access: Access;
  readonly #apply: (change: MemberChange) => Promise<void>;
  readonly #title = element('h2', { id: 'member-title' });
  readonly #line = element('input', {
    id: 'member-line',
    autocomplete: 'off',
    autocapitalize: 'off',
    spellcheck: false,
  });
  readonly #lineLabel = element('label', { htmlFor: this.#line.id });
  readonly #text = element('textarea', { id: 'member-text', spellcheck: false });
  readonly #textLabel = element('label', { htmlFor: this.#text.id });
  readonly #indent = element('input', { type: 'checkbox', checked: true });
  readonly #note = element('p', { role: 'status' });
  readonly #save = element('button', { className: 'main' });
  readonly #saveAtHead = element('button', {}, 'Add at the head');
  readonly #download = element('button', { type: 'button' }, 'Download');
  readonly #form = element('form', {});
  readonly #dialog = element('dialog', { id: 'member' }, this.#form);
  readonly #field: ValueField;
  #type: MarkedType = 'hash';
  /** This is undefined for a new member. */
  #row: MemberRow | undefined;

  /** @param apply writes a change, or throws the reason why it has not. */
  constructor(access: Access, apply: (change: MemberChange) => Promise<void>) {
    this.#access = access;
    this.#apply = apply;
    const colors = element('pre', { ariaHidden: 'true' });
    const close = element('button', { type: 'button', onclick: () => void this.#leave() }, 'Close');
    this.#form.append(
      this.#title,
      this.#lineLabel,
      this.#line,
      element('div', { className: 'row' }, this.#textLabel, element('label', {}, this.#indent, ' Indent')),
      element('div', { className: 'code' }, colors, this.#text),
      this.#note,
      element('div', { className: 'row' }, this.#save, this.#saveAtHead, this.#download, close),
    );
    this.#dialog.setAttribute('aria-labelledby', this.#title.id);
    document.body.append(this.#dialog);
    this.#field = new ValueField({ text: this.#text, colors, indent: this.#indent }, 'a Redis client');
    this.#form.addEventListener('submit', (event) => {
      event.preventDefault();
      void this.#submit(event.submitter === this.#saveAtHead);
    });
    this.#dialog.addEventListener('cancel', (event) => {
      event.preventDefault();
      void this.#leave();
    });
    this.#download.addEventListener('click', () => download('member', this.#field.value));
  }

  add(type: MarkedType): void {
    this.#show(type, undefined, type === 'stream' ? '*' : '', type === 'stream' ? NEW_FIELDS : '');
    this.#save.textContent = type === 'list' ? 'Add at the tail' : 'Add';
    (this.#line.hidden ? this.#text : this.#line).focus();
  }

  open(row: MemberRow): void {
    const { type, redisKey } = row.page;
    const [first, ...others] = partsOf(row.member) as [MemberText, ...MemberText[]];
    if (type === 'hash') this.#show(type, row, first, others[0]!);
    else if (type === 'stream') this.#show(type, row, first, jsonOfFields(others));
    else this.#show(type, row, others[0] ?? '', first);
    const isFixed = redisKey === undefined || !this.#access.mayWrite;
    // A sorted set's member is its identity, and a stream's entry never changes.
    this.#text.readOnly ||= type === 'zset' || type === 'stream' || isFixed;
    this.#line.readOnly = type !== 'zset' || isFixed;
    this.#save.textContent = 'Save';
    this.#save.hidden = this.#line.readOnly && this.#text.readOnly;
    if (this.#line.readOnly) this.#field.focus();
    else this.#line.select();
  }

  close(): void {
    this.#dialog.close();
  }

  #show(type: MarkedType, row: MemberRow | undefined, line: MemberText, text: MemberText): void {
    const [lineLabel, textLabel] = LABELS[type];
    this.#type = type;
    this.#row = row;
    const { title, noun } = LOOKS[type];
    this.#title.textContent = row === undefined ? `New ${noun}` : `${title} ${noun}`;
    this.#lineLabel.textContent = lineLabel ?? '';
    this.#textLabel.textContent = textLabel;
    this.#line.hidden = this.#lineLabel.hidden = lineLabel === undefined;
    this.#line.value = this.#line.defaultValue = visible(readableText(line, SHOWN_LENGTH_MAX));
    this.#line.readOnly = this.#save.hidden = false;
    this.#saveAtHead.hidden = row !== undefined || type !== 'list';
    this.#download.hidden = row === undefined;
    this.#dialog.showModal();
    say(this.#note, this.#field.show(valueOf(text)));
  }

  get #isChanged(): boolean {
    return this.#field.isChanged || this.#line.value !== this.#line.defaultValue;
  }

  async #leave(): Promise<void> {
    if (!this.#isChanged || (await ask('Discard your changes?', 'Discard'))) this.#dialog.close();
  }

  async #submit(isAtHead: boolean): Promise<void> {
    if (this.#row !== undefined && !this.#isChanged) return this.#dialog.close();
    const { warning } = this.#field;
    const needsConsent = warning !== undefined && this.#row !== undefined;
    if (needsConsent && !(await ask(`${warning} Save it anyway?`, 'Save anyway'))) return;
    // The browser's Back button can open another key during the question, which closes this dialog.
    if (!this.#dialog.open) return;
    this.#form.inert = true;
    say(this.#note, 'Saving …');
    try {
      await this.#apply(this.#typedChange(isAtHead));
      this.#dialog.close();
    } catch (error) {
      this.#access.report(this.#note, error);
    }
    this.#form.inert = false;
    if (this.#dialog.open) this.#save.focus();
  }

  #typedChange(isAtHead: boolean): MemberChange {
    const type = this.#type;
    const line = type === 'hash' ? this.#line.value : this.#line.value.trim();
    const text = this.#field.value as string;
    if (this.#row !== undefined) {
      return { kind: 'replace', row: this.#row, text: type === 'zset' ? line : text };
    }
    if (type === 'stream') return { kind: 'add', parts: [line, ...fieldsIn(text)] };
    return {
      kind: 'add',
      parts: { hash: [line, text], zset: [text, line], set: [text], list: [text] }[type],
      isAtHead,
    };
  }
}

function valueOf(text: MemberText): StoredValue {
  return typeof text === 'string' ? text : bytesIn(text)!;
}

/** An object would drop a repeated name, and reorder numeric ones. */
function jsonOfFields(fields: readonly MemberText[]): string {
  const pairs = pairsOf(fields).map(
    ([name, value]) => `${JSON.stringify(readableText(name))}:${JSON.stringify(value)}`,
  );
  return `{${pairs.join()}}`;
}

/** @throws ShiplogError unless the text is a JSON object of strings. */
function fieldsIn(text: string): readonly string[] {
  const tokens = isJsonDocument(text) ? text.match(JSON_TOKEN)! : [];
  // The first character of each token tells its kind.
  if (!/^\{":"(?:,":")*\}$/.test(tokens.map((token) => token[0]).join(''))) {
    throw new CodedError('bad-request', `the fields must be a JSON object of strings, such as ${NEW_FIELDS}`);
  }
  return tokens.filter((token) => token.startsWith('"')).map((token) => JSON.parse(token) as string);
}
