/**
 * Keeps this tab's access token, and asks the user for another one.
 *
 * A page has one token for all its life, so nothing that another token has read can stay in it. The address and the
 * browser's history outlive the page, and name keys too. So each entry of the history is marked with the sign-in
 * that has shown it, and another sign-in empties it.
 */
import { NODE_URL } from './console-client.ts';
import { byId, say } from './page.ts';

/** Clusters under different paths of one proxy share the tab's storage, but must not get each other's token. */
const TOKEN_ITEM = `token${NODE_URL.slice(location.origin.length)}`;
const ID_ITEM = `sign-in-of-${TOKEN_ITEM}`;

export class SignIn {
  readonly token = sessionStorage.getItem(TOKEN_ITEM) ?? undefined;
  /** Stands for the token in the history, which a browser writes to its disk. */
  readonly #id = sessionStorage.getItem(ID_ITEM) ?? '';
  #isAccepted = false;

  constructor() {
    byId('button', 'change-token').hidden = this.token === undefined;
    byId('button', 'change-token').addEventListener('click', () => this.ask({ isRefused: false }));
    byId('form', 'token-form').addEventListener('submit', () => this.#changeToken());
    this.claimAddress();
  }

  /** Call this when the node has accepted the token. Until then, a shared link waits for the right one. */
  noteAccepted(): void {
    if (this.#isAccepted) return;
    this.#isAccepted = true;
    this.claimAddress();
  }

  /** Call this whenever the address has changed. It empties one that another token has shown. */
  claimAddress(): void {
    if (history.state === null && !this.#isAccepted) return;
    const isForeign = history.state !== null && history.state !== this.#id;
    history.replaceState(this.#id, '', isForeign ? '#' : undefined);
  }

  ask({ isRefused }: { readonly isRefused: boolean }): void {
    const note = byId('p', 'token-note');
    if (isRefused && this.token !== undefined) say(note, 'The node does not know this token.', 'bad');
    else say(note, 'It is kept in this tab only.');
    byId('button', 'change-token').hidden = false;
    byId('dialog', 'token-dialog').showModal();
  }

  #changeToken(): void {
    const input = byId('input', 'token');
    // Keep only the last word: the user may paste a whole line of a token file, which ends with the token.
    const token = input.value.trim().split(/\s/).at(-1)!;
    input.value = '';
    sessionStorage.setItem(TOKEN_ITEM, token);
    sessionStorage.setItem(ID_ITEM, token === this.token ? this.#id : String(Math.random()));
    // If a view has unsaved work, the browser lets the user stay on this page.
    const showOldToken = ({ defaultPrevented }: Event): void => {
      byId('p', 'old-token').hidden = !defaultPrevented || token === this.token;
    };
    addEventListener('beforeunload', showOldToken, { once: true });
    location.reload();
  }
}
