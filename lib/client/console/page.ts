/**
 * Elements of the page. Users' text only ever becomes text nodes, and the content security policy allows no
 * other way.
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

/** A screen reader hears only of text that has changed. */
export function say(note: HTMLElement, text: string, tone: 'good' | 'bad' | '' = ''): void {
  if (note.textContent !== text) note.textContent = text;
  note.className = tone;
}

/** Spells out control characters, and marks that would turn the text around them. */
export function visible(key: string): string {
  return key.replaceAll(
    /[\p{Cc}\p{Bidi_Control}]/gu,
    (mark) => `\\u${mark.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

export function keyButton(key: string, onclick: () => void, className = ''): HTMLButtonElement {
  return element('button', { onclick, className }, visible(key));
}

/** @param verb stands on the button that agrees. */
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
