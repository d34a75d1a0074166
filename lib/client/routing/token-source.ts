import { CodedError } from '../../base/coded-error.ts';
import { SECRET_FOR_PATH, mayQuoteSecret } from '../../base/secret-path.ts';
import { isUtf16, unquoted } from '../../base/typed-text.ts';
import { readFileStart, readFileStartSync } from './file-start.ts';

/** A program may name a node's whole token file, which has this limit. */
const FILE_BYTES_MAX = 16 * 2 ** 20;

/** Holds the client's access token, which the program passes directly or in a file. */
export class TokenSource {
  readonly #file: string | undefined;
  #token: string | undefined;

  constructor(token: string | undefined, file: string | undefined) {
    this.#file = file;
    // A token from a variable or a file often ends with a line break, and may come as a Buffer.
    this.#token = token?.toString().trim() || undefined;
  }

  /** Whether `reload` has to run before the first request. */
  get isUnread(): boolean {
    return this.#token === undefined && this.#file !== undefined;
  }

  /** @throws ShiplogError `token-required` if the token can't be sent in a header. */
  current(): string | undefined {
    if (this.#token === undefined || /^[ -~]+$/.test(this.#token)) return this.#token;
    const message = 'the access token holds a line break or a character outside ASCII, expected one word';
    throw new CodedError('token-required', message, { status: 401 });
  }

  /** Reads the token file again, if there is one. The token is the last word of the file's first entry. */
  async reload(): Promise<void> {
    const file = this.#file;
    if (file === undefined) return;
    const bytes = await readFileStart(file, FILE_BYTES_MAX).catch((error: unknown) => {
      throw mayQuoteSecret(error, file) ? new CodedError('bad-config', SECRET_FOR_PATH) : error;
    });
    this.#parse(bytes);
  }

  /**
   * Reads the token file at once, if the first request would read it.
   * @throws ShiplogError `bad-config` if the file or the token is unusable.
   */
  check(): void {
    try {
      if (this.isUnread) this.#parse(readFileStartSync(this.#file!, FILE_BYTES_MAX));
      this.current();
    } catch (cause) {
      if (mayQuoteSecret(cause, this.#file ?? '')) throw new CodedError('bad-config', SECRET_FOR_PATH);
      throw new CodedError('bad-config', (cause as Error).message, { cause });
    }
    if (this.isUnread) throw new CodedError('bad-config', `${this.#file} holds no token`);
  }

  #parse(bytes: Buffer): void {
    if (bytes.length > FILE_BYTES_MAX) {
      const message = `${this.#file} is longer than 16 MiB: expected a token file`;
      throw new CodedError('token-required', message, { status: 401 });
    }
    if (isUtf16(bytes)) {
      throw new CodedError('token-required', `${this.#file} is UTF-16 text: save it as UTF-8`, {
        status: 401,
      });
    }
    const word = /(\S+)\s*$/m.exec(bytes.toString().replace(/#.*/g, ''))?.[1];
    this.#token = word && unquoted(word);
  }
}
