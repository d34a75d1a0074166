/** Connects to the node that served this page, with the access token stored for this tab. */
import * as calls from '../calls/calls.ts';
import { type Client, connect, isShiplogError } from '../index.ts';
import { Exchange } from '../request/exchange.ts';
import { fetchChannel } from '../request/fetch-channel.ts';
import type { LimitedStatus, NodeStatus } from '../../protocol/status-document.ts';
import { byId, say } from './page.ts';

const STORED_AS = 'token';
const STATUS_TIMEOUT_MS = 3_000;

export type ShownStatus = NodeStatus | LimitedStatus;

export class Access {
  db = this.#connect();
  /** True after the node has demanded a valid token. Polling pauses until the user enters one. */
  isRefused = false;
  /** The prefixes that the token may read, according to the last status. The empty prefix covers all keys. */
  #prefixes: readonly string[] = [''];

  constructor(onToken: () => void) {
    const input = byId('input', 'token');
    byId('button', 'change-token').hidden = this.#token === undefined;
    byId('button', 'change-token').addEventListener('click', () => this.#askForToken());
    byId('form', 'token-form').addEventListener('submit', () => {
      // Keep only the last word: the user may paste a whole line of a token file, which ends with the
      // token.
      sessionStorage.setItem(STORED_AS, input.value.trim().split(/\s/).at(-1)!);
      input.value = '';
      this.db = this.#connect();
      this.isRefused = false;
      onToken();
    });
  }

  /** Asks the node for its status. A failure is not retried, so the page can show it at once. */
  async status(): Promise<ShownStatus> {
    const call = calls.document<ShownStatus>('/status?count=true');
    const options = { token: this.#token, totalMs: STATUS_TIMEOUT_MS };
    const exchange = new Exchange(fetchChannel(undefined), location.origin, options);
    await exchange.send(call);
    const status = await calls.resultOf(call, exchange);
    this.#prefixes = 'token' in status ? status.token.prefixes : [''];
    return status;
  }

  /**
   * Returns the prefixes that cover all keys under `wanted` that the token may read. They do not overlap. The
   * result is `[wanted]` if the token may read all of these keys.
   */
  allowedPrefixes(wanted: string): readonly string[] {
    if (this.#prefixes.some((own) => wanted.startsWith(own))) return [wanted];
    const within = [...new Set(this.#prefixes)].filter((own) => own.startsWith(wanted));
    return within.filter((own) => !within.some((other) => other !== own && own.startsWith(other))).sort();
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
