import { statSync } from 'node:fs';
import { parseClientToken } from '../../server/config/token-file.ts';
import { readCredentialFile } from './credential-file.ts';

/**
 * The access token that commands show to nodes. It comes from a file: arguments and variables of a process
 * are not secret.
 */
export class ClientToken {
  #file: string;
  #token: string | undefined;

  constructor(variables: Readonly<Record<string, string | undefined>>) {
    this.#file = variables['SHIPLOG_TOKEN_FILE'] ?? '';
  }

  /** What the command line says counts more than the variable. */
  useFile(file: string | undefined): void {
    this.#file = file ?? this.#file;
  }

  /**
   * Read each time: it may be replaced while a command runs. Only a pipe says it but once.
   * @throws ShiplogError `bad-config`.
   */
  read(): string | undefined {
    if (this.#file === '') return undefined;
    const isPipe = statSync(this.#file, { throwIfNoEntry: false })?.isFile() === false;
    if (this.#token === undefined || !isPipe) {
      this.#token = parseClientToken(this.#file, readCredentialFile(this.#file));
    }
    return this.#token;
  }
}
