/** The logger of one node. It writes human-readable lines or JSON lines, by default to standard error. */
import { Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import winston from 'winston';
import { type Colors, colorsFor } from './colors.ts';
import { PRIORITY_PREFIXES } from './journal.ts';
import type { LogFields, Logger } from './logger.ts';
import { printable } from './printable.ts';

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';
export type LogFormat = 'human' | 'json';

export interface LoggerOptions {
  /** Lines below this level are dropped. */
  readonly level: LogLevel;
  readonly format: LogFormat;
  readonly name: string;
  /**
   * The logger never closes it. The default is standard error, because commands print their results to
   * standard output.
   */
  readonly destination?: Writable;
  /** If true, each line begins with its priority for systemd's journal. */
  readonly isJournal?: boolean;
}

export interface NodeLogger {
  readonly logger: Logger;
  setLevel(level: LogLevel): void;
  /**
   * Resolves when the destination has accepted every line. Await it before the process exits, because winston
   * writes asynchronously. Lines logged after this call are dropped.
   */
  close(): Promise<void>;
}

export function createLogger(options: LoggerOptions): NodeLogger {
  const destination = options.destination ?? process.stderr;
  const lineOf = options.format === 'json' ? jsonLine : humanLine(colorsFor(destination, process.env));
  const format = winston.format.printf((info) => {
    const entry = info as unknown as LogEntry;
    return options.isJournal === true ? PRIORITY_PREFIXES[entry.level] + lineOf(entry) : lineOf(entry);
  });
  const sink = sinkInto(destination);
  const transport = new winston.transports.Stream({ stream: sink, eol: '\n' });
  const backend = winston.createLogger({
    level: options.level,
    levels: winston.config.npm.levels,
    format: winston.format.combine(winston.format.timestamp(), format),
    transports: [transport],
  });

  let closing: Promise<void> | undefined;
  const log = (level: LogLevel, message: string, fields: LogFields = {}): void => {
    // Check the level first, so that a disabled debug line costs almost nothing.
    if (closing !== undefined || !backend.isLevelEnabled(level)) return;
    backend.log({ level, message, node: options.name, fields });
  };

  return {
    logger: {
      debug: (message, fields) => log('debug', message, fields),
      info: (message, fields) => log('info', message, fields),
      warn: (message, fields) => log('warn', message, fields),
      error: (message, fields) => log('error', message, fields),
    },
    setLevel: (level) => {
      backend.level = level;
    },
    close: () => {
      closing ??= (async () => {
        // End the logger, its transport and `sink` in that order, so that no line is lost.
        transport.once('finish', () => sink.end());
        backend.end();
        await finished(sink);
      })();
      return closing;
    },
  };
}

/** The entry that winston passes from `log` to the formats. */
interface LogEntry {
  readonly level: LogLevel;
  readonly message: string;
  readonly timestamp: string;
  readonly node: string;
  readonly fields: LogFields;
}

/**
 * Returns a stream that passes each line to `destination` at once. The stream finishes when `destination` has
 * accepted the last line.
 */
function sinkInto(destination: Writable): Writable {
  // Ignore write errors: a closed pipe (`shiplog serve 2>&1 | head`) must not end the node, and there is
  // nowhere else to report it.
  const onError = (): void => {};
  destination.on('error', onError);
  return new Writable({
    decodeStrings: false,
    write: (line: string, _encoding, next) => {
      // Do not wait for the previous write's callback. On Linux, writes to standard error are synchronous, so
      // even the last lines before a crash are written.
      destination.write(line);
      next();
    },
    final: (done) => {
      // Write callbacks run in order, so this empty write completes after all earlier lines.
      destination.write('', () => {
        destination.off('error', onError);
        done();
      });
    },
  });
}

const COLORS = { debug: 'gray', info: 'green', warn: 'yellow', error: 'red' } as const;

/** Formats lines like `2026-05-01T12:00:00.000Z info  primary  the stream is open follower=replica`. */
function humanLine(colors: Colors): (entry: LogEntry) => string {
  return ({ level, message, timestamp, node, fields }) => {
    const head = [colors.dim(timestamp), colors[COLORS[level]](level.padEnd(5)), printable(node)].join(' ');
    const tail = presentFields(fields).map(
      ([name, value]) => ` ${colors.dim(`${printable(name)}=`)}${readableValue(value)}`,
    );
    return `${head}  ${printable(message)}${tail.join('')}`;
  };
}

function readableValue(value: string | number | boolean | null): string {
  const text = String(value);
  return printable(typeof value === 'string' && !/^[^\s"=\\]+$/.test(text) ? JSON.stringify(text) : text);
}

function jsonLine({ level, message, timestamp, node, fields }: LogEntry): string {
  const line: Record<string, unknown> = { time: timestamp, level, node, message };
  for (const [name, value] of presentFields(fields)) {
    // A field must not overwrite the time or the level of its line.
    line[Object.hasOwn(line, name) ? `fields.${name}` : name] = value;
  }
  // `JSON.stringify` leaves C1 controls and Unicode line separators, which terminals and line readers
  // interpret.
  return printable(JSON.stringify(line));
}

function presentFields(fields: LogFields): [string, string | number | boolean | null][] {
  return Object.entries(fields).filter(
    (entry): entry is [string, string | number | boolean | null] => entry[1] !== undefined,
  );
}
