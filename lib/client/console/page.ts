/**
 * Finds and creates the page's elements, and waits for the user. Keys and values only ever become text nodes.
 * The page's content security policy forbids turning a string into HTML.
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

/**
 * Resolves when the user next shows, focuses or clicks this page.
 * @throws the reason of `stop`, if `stop` aborts first.
 */
export async function untilUserReturns(stop: AbortSignal): Promise<void> {
  const waiting = new AbortController();
  const signal = AbortSignal.any([stop, waiting.signal]);
  for (const type of ['visibilitychange', 'focus', 'click']) {
    addEventListener(type, () => document.hidden || waiting.abort(), { signal, capture: true });
  }
  if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve));
  stop.throwIfAborted();
}
