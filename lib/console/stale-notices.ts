import { element, rememberFocus, say } from './page.ts';

/**
 * `current`: the node's reads show all acknowledged writes. `stale`: they may not. `silent`: the node does not answer,
 * so the page has only what it has read before.
 */
export type Freshness = 'current' | 'stale' | 'silent';

const NOTICES: Readonly<Record<Freshness, string>> = {
  current: '',
  stale: 'This data may be old: this node has no contact with a current primary.',
  silent: 'This data may be old: this node does not answer.',
};

/**
 * Warns in each panel of the class `data` that the data may be old. The style sheet hides stale data until the user asks
 * for it. That choice holds for all panels, until the data is current again.
 */
export class StaleNotices {
  readonly #notes: readonly HTMLElement[];
  #isWanted = false;
  /** A takeover hides the panels for a few seconds. The user then types on in the same field. */
  #restoreFocus: (() => void) | undefined;

  constructor() {
    this.#notes = Array.from(document.querySelectorAll('.data'), (panel) => {
      const note = element('p', { role: 'status' });
      const button = element('button', { type: 'button' }, 'Show it anyway');
      button.addEventListener('click', () => {
        this.#isWanted = true;
        document.body.classList.remove('withholds');
        // The button is gone, and the keyboard goes on from its notice.
        Object.assign(note, { tabIndex: -1 }).focus();
      });
      panel.firstElementChild!.after(element('div', { className: 'stale-notice' }, note, button));
      return note;
    });
  }

  show(freshness: Freshness): void {
    for (const note of this.#notes) say(note, NOTICES[freshness], 'bad');
    if (freshness === 'silent') return;
    if (freshness === 'current') this.#isWanted = false;
    const withholds = freshness === 'stale' && !this.#isWanted;
    if (withholds) this.#restoreFocus ??= rememberFocus();
    document.body.classList.toggle('withholds', withholds);
    if (withholds) return;
    this.#restoreFocus?.();
    this.#restoreFocus = undefined;
  }
}
