import { existsSync, statSync } from 'node:fs';
import { parseClientToken } from '../../config/token-file.ts';
import { readCredentialFile } from './credential-file.ts';

/**
 * Provides the access token that commands send to nodes. The token comes from a file, because the arguments
 * and environment of a process are not secret.
 */
export class ClientToken {
  #file: string;
  #token: string | undefined;

  constructor(variables: Readonly<Record<string, string | undefined>>) {
    this.#file = variables['SHIPLOG_TOKEN_FILE'] ?? '';
  }

  get isGiven(): boolean {
    return this.#file !== '';
  }

  /** Sets the token file from `--token-file`, which overrides SHIPLOG_TOKEN_FILE. */
  useFile(file: string | undefined): void {
    this.#file = file ?? this.#file;
  }

  /**
   * Returns the access token. The token file is read on every call, because the token may be rotated while a
   * command runs. If the file is a pipe, it is read only once.
   * @throws ShiplogError `bad-config` if the file is invalid.
   */
  read(): string | undefined {
    if (this.#file === '') return undefined;
    // An error of `statSync` would quote the name, which may be the token itself.
    const isPipe = existsSync(this.#file) && !statSync(this.#file).isFile();
    if (this.#token === undefined || !isPipe) {
      this.#token = parseClientToken(this.#file, readCredentialFile(this.#file));
    }
    return this.#token;
  }
}
