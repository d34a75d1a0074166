/**
 * The settings that a gateway takes from files: nodes, token, password and certificates. An invalid file stops
 * the start. Later it only causes a warning, and its last valid content stays in use.
 */
import { isDeepStrictEqual } from 'node:util';
import { ShiplogError, messageOf } from '../../base/errors.ts';
import type { Environment } from '../../env/environment.ts';
import type { TlsCredentials } from '../../env/network/tls-credentials.ts';
import { FileReloader, type Reading } from '../../config/file-reloader.ts';
import { type TlsFiles, namesOf, parseTls } from '../../config/tls-files.ts';
import { TlsReloader } from '../../config/tls-reloader.ts';
import { parseClientToken } from '../../config/token-file.ts';
import type { LoadedSettings } from '../../redis/server/gateway-server.ts';
import { parseUrlList, urlsIn } from '../arguments/common-options.ts';
import { readCredentialFile } from '../connection/credential-file.ts';

export interface GatewayFileNames {
  readonly urlFile: string | undefined;
  readonly tokenFile: string | undefined;
  readonly passwordFile: string | undefined;
  readonly tls: TlsFiles;
}

export interface SettingsListener {
  readonly onChange: (settings: LoadedSettings, source: string) => void;
  readonly warn: (message: string) => void;
}

/** These parts of a line in redis.conf are easily copied along with the password. */
const NO_PASSWORD_PARTS = [
  [/^requirepass\s/i, 'the word requirepass'],
  [/^["'‘“„].*["'’”“]$/, 'its quotation marks'],
  [/\s(?:#|;|\/\/)/, 'what looks like a comment'],
] as const;

export class GatewayFiles {
  readonly #names: GatewayFileNames;
  readonly #reloaders: (FileReloader | TlsReloader)[] = [];
  #settings: LoadedSettings & { readonly tls: TlsCredentials };

  /**
   * @param urls The nodes, unless a file names them.
   * @throws ShiplogError `bad-config`.
   */
  constructor(names: GatewayFileNames, urls: readonly string[]) {
    this.#names = names;
    this.#settings = { urls, tls: parseTls(names.tls, readCredentialFile) };
    for (const file of this.#textFiles()) {
      Object.assign(this.#settings, this.#parse(file, readCredentialFile(file)));
    }
  }

  get settings(): LoadedSettings {
    return this.#settings;
  }

  get paths(): readonly string[] {
    return [...this.#textFiles(), ...namesOf(this.#names.tls)];
  }

  watch({ clock, disk }: Environment, { onChange, warn }: SettingsListener): void {
    const onInvalid = (error: unknown): void => warn(`${messageOf(error)}; the gateway keeps what it had`);
    this.#warnOfPassword(warn);
    const apply = (change: Partial<LoadedSettings>, source: string): void => {
      const settings = { ...this.#settings, ...change };
      if (isDeepStrictEqual(settings, this.#settings)) return;
      try {
        onChange(settings, source);
        this.#settings = settings;
        if (change.password !== undefined) this.#warnOfPassword(warn);
      } catch (error) {
        onInvalid(error);
      }
    };
    for (const file of this.#textFiles()) {
      const onReading = (reading: Reading): void => {
        try {
          if ('error' in reading) throw reading.error;
          apply(this.#parse(file, reading.text), file);
        } catch (error) {
          onInvalid(error);
        }
      };
      this.#reloaders.push(new FileReloader({ clock, disk, file, onReading }));
    }
    const files = this.#names.tls;
    this.#reloaders.push(
      new TlsReloader({
        clock,
        disk,
        files,
        credentials: this.#settings.tls,
        onChange: (tls) => apply({ tls }, namesOf(files).join(', ')),
        onInvalid,
        onExpiring: (expiry) => warn(`${files.certFile} is valid only until ${expiry.toISOString()}`),
      }),
    );
  }

  async reload(): Promise<void> {
    await Promise.all(this.#reloaders.map((reloader) => reloader.reload()));
  }

  async close(): Promise<void> {
    await Promise.all(this.#reloaders.map((reloader) => reloader.close()));
  }

  /** Such a password stays as it is, because clients may already send it that way. */
  #warnOfPassword(warn: SettingsListener['warn']): void {
    const { password = '' } = this.#settings;
    const [, part] = NO_PASSWORD_PARTS.find(([pattern]) => pattern.test(password)) ?? [];
    if (part === undefined) return;
    warn(`the whole line in ${this.#names.passwordFile} is the password, including ${part}`);
  }

  #textFiles(): ReadonlySet<string> {
    const { urlFile, tokenFile, passwordFile } = this.#names;
    return new Set([urlFile, tokenFile, passwordFile].filter((file) => file !== undefined));
  }

  /** One file can be both token and password. The two then change together. */
  #parse(file: string, text: string): Partial<LoadedSettings> {
    const { urlFile, tokenFile, passwordFile } = this.#names;
    return {
      ...(file === urlFile && { urls: parseUrlFile(file, text) }),
      ...(file === tokenFile && { token: parseClientToken(file, text) }),
      ...(file === passwordFile && { password: parsePassword(file, text) }),
    };
  }
}

/** Each URL needs its scheme. Otherwise any word would pass for a host, and be sent the token. */
function parseUrlFile(file: string, text: string): readonly string[] {
  const message = `${file} is no list of nodes, expected a URL like https://db1:4455 on each line`;
  if (!urlsIn(text).every((url) => url.includes('://'))) throw new ShiplogError('bad-config', message);
  try {
    return urlsIn(parseUrlList(text));
  } catch (cause) {
    throw new ShiplogError('bad-config', message, { cause });
  }
}

function parsePassword(file: string, text: string): string {
  const password = text.trim();
  if (/^.+$/.test(password)) return password;
  throw new ShiplogError(
    'bad-config',
    `${file} is empty or has several lines, expected one with the password`,
  );
}
