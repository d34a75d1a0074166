/**
 * Finds and creates the page's elements. User data only ever becomes text nodes, never HTML; the content
 * security policy enforces that.
 */

export function byId<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  id: string,
): HTMLElementTagNameMap[Tag] {
  return document.querySelector(`${tag}#${id}`)!;
}

export function element<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  properties: Partial<HTMLElementTagNameMap[Tag]>,
  ...children: readonly (Node | string)[]
): HTMLElementTagNameMap[Tag] {
  const made = Object.assign(document.createElement(tag), properties);
  made.append(...children);
  return made;
}

/** Shows a message. Unchanged text is not rewritten, so that a screen reader does not announce it again. */
export function say(note: HTMLElement, text: string, tone: 'good' | 'bad' | '' = ''): void {
  if (note.textContent !== text) note.textContent = text;
  note.className = tone;
}

/** Escapes control characters, and the bidirectional marks that would reorder the surrounding text. */
export function visible(key: string): string {
  return key.replaceAll(
    /[\p{Cc}\p{Bidi_Control}]/gu,
    (mark) => `\\u${mark.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

export function keyButton(key: string, onclick: () => void, className = ''): HTMLButtonElement {
  return element('button', { onclick, className }, visible(key));
}

/** Asks the user to confirm an action. `verb` is the label of the confirming button. */
export function ask(question: string, verb: string): Promise<boolean> {
  const dialog = byId('dialog', 'question');
  byId('h2', 'question-text').textContent = question;
  byId('button', 'agree').textContent = verb;
  dialog.returnValue = '';
  dialog.showModal();
  return new Promise((resolve) =>
    dialog.addEventListener('close', () => resolve(dialog.returnValue === 'yes'), { once: true }),
  );
}
