/** Callers must never log the values that clients store. */
export type LogFields = Readonly<Record<string, string | number | boolean | null | undefined>> & {
  /** These names are reserved, because every log line already has them. */
  readonly [Taken in 'time' | 'level' | 'node' | 'message']?: never;
};

export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
}

export const SILENT_LOGGER: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
};
