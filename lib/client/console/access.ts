/** Connects to the node that served this page, with the access token stored for this tab. */
import * as calls from '../calls/calls.ts';
import { type Client, connect, isShiplogError } from '../index.ts';
import { Exchange } from '../request/exchange.ts';
import { fetchChannel } from '../request/fetch-channel.ts';
import type { NodeStatus } from '../../protocol/status-document.ts';
import { byId, say } from './page.ts';

const STORED_AS = 'token';
const STATUS_TIMEOUT_MS = 3_000;

export class Access {
  db = this.#connect();
  /** True after the node has demanded a valid token. Polling pauses until the user enters one. */
  isRefused = false;

  constructor(onToken: () => void) {
    const input = byId('input', 'token');
    byId('button', 'change-token').hidden = this.#token === undefined;
    byId('button', 'change-token').addEventListener('click', () => this.#askForToken());
    byId('form', 'token-form').addEventListener('submit', () => {
      // Keep only the last word: the user may paste a whole line of a token file, which has the form
      // `SCOPE TOKEN`.
      sessionStorage.setItem(STORED_AS, input.value.trim().split(' ').at(-1)!);
      input.value = '';
      this.db = this.#connect();
      this.isRefused = false;
      onToken();
    });
  }

  /** Asks the node for its status. A failure is not retried, so the page can show it at once. */
  async status(): Promise<NodeStatus> {
    const call = calls.document<NodeStatus>('/status');
    const options = { token: this.#token, totalMs: STATUS_TIMEOUT_MS };
    const exchange = new Exchange(fetchChannel(undefined), location.origin, options);
    await exchange.send(call);
    return calls.resultOf(call, exchange);
  }

  /** Shows a failed call's error in `note`, and asks for a token if the node requires one. */
  report(note: HTMLElement, error: unknown): void {
    const text = isShiplogError(error) ? error.message : 'this node does not answer';
    say(note, `${text[0]!.toUpperCase()}${text.slice(1)}.`, 'bad');
    if (!isShiplogError(error, 'token-required')) return;
    say(note, 'This needs an access token.');
    this.isRefused = true;
    this.#askForToken();
  }

  get #token(): string | undefined {
    return sessionStorage.getItem(STORED_AS) ?? undefined;
  }

  #connect(): Client {
    return connect(location.origin, { token: this.#token });
  }

  #askForToken(): void {
    const note = byId('p', 'token-note');
    if (this.isRefused && this.#token !== undefined) say(note, 'The node does not know this token.', 'bad');
    else say(note, 'It is kept in this tab only.');
    byId('button', 'change-token').hidden = false;
    byId('dialog', 'token-dialog').showModal();
  }
}
