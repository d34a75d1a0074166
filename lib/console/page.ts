/**
 * Finds and creates the page's elements, and waits for the user. Keys and values only ever become text nodes.
 * The page's content security policy forbids turning a string into HTML.
 */
import { type Address, formatAddress } from './address.ts';
import type { StoredValue } from './stored-value.ts';

const KEPT_END_LENGTH = 8;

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

export function code(text: string): HTMLElement {
  return element('code', {}, visible(text));
}

export function keysUnder(prefix: string): string {
  return prefix === '' ? 'all keys' : `the keys under ${visible(prefix)}`;
}

/** Replaces the rows of a table. A table without rows is hidden. */
export function fillTable(id: string, rows: readonly (readonly (Node | string)[])[]): void {
  const table = byId('table', id);
  table.hidden = rows.length === 0;
  const shown = table.tBodies[0] ?? table.createTBody();
  const body = element(
    'tbody',
    {},
    ...rows.map((cells) => element('tr', {}, ...cells.map((cell) => element('td', {}, cell)))),
  );
  // Unchanged rows stay, so that a screen reader keeps its place.
  if (!body.isEqualNode(shown)) shown.replaceWith(body);
}

/** Makes these rows the children of `parent`. A row that stays in place is not touched, so it keeps the focus. */
export function placeRows(parent: HTMLElement, rows: readonly HTMLElement[]): void {
  const kept = new Set<Element>(rows);
  for (const row of Array.from(parent.children)) if (!kept.has(row)) row.remove();
  for (const [index, row] of rows.entries()) {
    const present = parent.children[index] ?? null;
    if (present !== row) parent.insertBefore(row, present);
  }
}

/** Underlines a name with a bar, whose length shows a share. */
export function withBar(name: Node | string, part: number, whole: number): HTMLElement {
  const bar = element('div', { className: 'bar' }, name);
  bar.style.setProperty('--share', `${(100 * part) / Math.max(1, whole)}%`);
  return bar;
}

/**
 * Returns a link to a key or a folder. A plain click calls `follow`, so that the rest of the page stays as it
 * is. The browser handles other clicks, which open a new tab or window.
 */
export function link(name: string, address: Address, follow: () => void): HTMLAnchorElement {
  const onclick = (event: MouseEvent): void => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    follow();
  };
  return element('a', { href: formatAddress(address), onclick }, visible(name));
}

/**
 * Works like `link`, but shows only a label, on one line. A label that does not fit loses its middle, because similar
 * keys mostly differ in their ends.
 */
export function shortLink(
  { name, label }: { readonly name: string; readonly label: string },
  address: Address,
  follow: () => void,
): HTMLAnchorElement {
  const anchor = link(name, address, follow);
  const characters = Array.from(visible(label));
  const parts = [characters.slice(0, -KEPT_END_LENGTH), characters.slice(-KEPT_END_LENGTH)];
  anchor.replaceChildren(
    ...parts.filter((part) => part.length > 0).map((part) => element('span', {}, part.join(''))),
  );
  return Object.assign(anchor, { className: 'short', title: visible(name), ariaLabel: visible(name) });
}

export function download(key: string, value: StoredValue): void {
  const isText = typeof value === 'string';
  const blob = isText
    ? new Blob([value], { type: 'text/plain' })
    : new Blob([value.slice()], { type: 'application/octet-stream' });
  const href = URL.createObjectURL(blob);
  element('a', { href, download: isText ? `${key}.txt` : key }).click();
  URL.revokeObjectURL(href);
}

/**
 * Call this before a change that may remove, hide or disable the focused element, and call the result after it. If the
 * focus is lost by then, it goes back to that element, or else to the first usable one of `substitutes`.
 */
export function rememberFocus(): (...substitutes: readonly (HTMLElement | null | undefined)[]) => void {
  const focused = document.activeElement as HTMLElement;
  const wasUsable = isUsable(focused);
  return (...substitutes) => {
    if (!wasUsable || isUsable(document.activeElement)) return;
    [focused, ...substitutes].find(isUsable)?.focus({ preventScroll: true });
  };
}

function isUsable(control: Element | null | undefined): boolean {
  return control != null && control.matches('body :not(:disabled)') && control.checkVisibility();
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
