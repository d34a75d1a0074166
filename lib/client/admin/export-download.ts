/**
 * Downloads an export from `GET /export`. The download yields the bytes unchanged, and checks at the end that
 * the export is complete.
 */
import { ShiplogError } from '../../base/errors.ts';
import { EXPORT_FORMAT, type ExportFooter, type ExportHeader } from '../../protocol/export-document.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Transport } from '../../env/network/transport.ts';
import { Exchange } from '../request/exchange.ts';
import { transportChannel } from './transport-channel.ts';

export interface ExportDownloadOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly url: string;
  readonly prefix?: string;
  /** The node delays the export until it has reached this position. */
  readonly min?: string;
}

/**
 * The download waits this long for the response headers. The limit is high, because a node copies its whole
 * table before it responds.
 */
const HEAD_MS_MAX = 30 * 60_000;
const IDLE_MS_MAX = 60_000;
/** An upper bound on the size of the export's header line, footer line and failure line. */
const FRAME_BYTES_MAX = 16 * 1024;
const NEWLINE = 0x0a;

export class ExportDownload {
  readonly #options: ExportDownloadOptions;
  #beginning: Buffer = Buffer.alloc(0);
  #ending: Buffer = Buffer.alloc(0);
  #lines = 0;
  #sizeBytes = 0;
  #header: ExportHeader | undefined;
  /** This is set once the export is complete. */
  footer: ExportFooter | undefined;

  constructor(options: ExportDownloadOptions) {
    this.#options = options;
  }

  get progress(): {
    readonly keys: number;
    readonly totalKeys: number | undefined;
    readonly sizeBytes: number;
  } {
    // The key count in the header covers the whole table, so an export of one prefix has no total.
    return {
      keys: Math.max(0, this.#lines - 1),
      totalKeys: this.#header?.prefix === undefined ? this.#header?.keys : undefined,
      sizeBytes: this.#sizeBytes,
    };
  }

  /**
   * Yields the export's bytes in order, and throws unless the export is complete.
   * @throws the node's ShiplogError; `export-incomplete`; `peer-protocol`; TransportError.
   */
  async *chunks(): AsyncGenerator<Uint8Array, ExportFooter> {
    const { transport, clock, url } = this.#options;
    const limits = { headMs: HEAD_MS_MAX, idleMs: IDLE_MS_MAX };
    const exchange = new Exchange(transportChannel(transport, clock), url, limits);
    await exchange.sendExpectingOk({
      method: 'GET',
      target: this.#target(),
      headers: { accept: 'application/x-ndjson' },
    });
    for await (const chunk of exchange.chunks()) {
      this.#note(chunk);
      yield chunk;
      // The node breaks the connection after this line.
      if (this.#lastFrame()?.type === 'failed') break;
    }
    this.footer = this.#readFooter();
    return this.footer;
  }

  #target(): string {
    const { prefix, min } = this.#options;
    const parameters = new URLSearchParams({
      ...(prefix !== undefined && { prefix }),
      ...(min !== undefined && { min }),
    }).toString();
    return parameters === '' ? '/export' : `/export?${parameters}`;
  }

  #note(chunk: Uint8Array): void {
    this.#sizeBytes += chunk.length;
    for (let at = chunk.indexOf(NEWLINE); at !== -1; at = chunk.indexOf(NEWLINE, at + 1)) this.#lines += 1;
    this.#ending = endingAfter(this.#ending, chunk);
    if (this.#header === undefined) this.#readHeader(chunk);
  }

  #readHeader(chunk: Uint8Array): void {
    this.#beginning = Buffer.concat([this.#beginning, chunk.subarray(0, FRAME_BYTES_MAX)]);
    const end = this.#beginning.indexOf(NEWLINE);
    if (end === -1 && this.#beginning.length < FRAME_BYTES_MAX) return;
    const header = parse(this.#beginning.subarray(0, Math.max(0, end))) as Partial<ExportHeader> | undefined;
    if (header?.type !== 'header' || typeof header.keys !== 'number') {
      throw new ShiplogError('peer-protocol', 'the answer does not begin with the header of an export');
    }
    if (header.format !== EXPORT_FORMAT) {
      throw new ShiplogError(
        'peer-protocol',
        `the export has the format ${String(header.format)}, this version reads ${EXPORT_FORMAT}`,
      );
    }
    this.#header = header as ExportHeader;
    this.#beginning = Buffer.alloc(0);
  }

  #lastFrame(): Readonly<Record<string, unknown>> | undefined {
    if (this.#ending.at(-1) !== NEWLINE) return undefined;
    const last = this.#ending.subarray(this.#ending.lastIndexOf(NEWLINE, -2) + 1, -1);
    return parse(last) as Readonly<Record<string, unknown>> | undefined;
  }

  #readFooter(): ExportFooter {
    const frame:
      | { readonly type?: unknown; readonly count?: unknown; readonly message?: unknown }
      | undefined = this.#lastFrame();
    if (frame?.type === 'failed') {
      throw new ShiplogError('export-incomplete', `the export broke off: ${String(frame.message)}`);
    }
    if (frame?.type !== 'footer') {
      throw new ShiplogError('export-incomplete', 'the export ended without its footer: it is not complete');
    }
    if (frame.count !== this.#lines - 2) {
      throw new ShiplogError(
        'export-incomplete',
        `the export counts ${String(frame.count)} keys, ${this.#lines - 2} came`,
      );
    }
    return frame as ExportFooter;
  }
}

/** Returns the last bytes of a stream after one more chunk. They are enough to hold an export's footer. */
export function endingAfter(ending: Buffer, chunk: Uint8Array): Buffer {
  return Buffer.concat([ending, chunk.subarray(-FRAME_BYTES_MAX)]).subarray(-FRAME_BYTES_MAX);
}

function parse(line: Buffer): unknown {
  try {
    return JSON.parse(line.toString('utf8'));
  } catch {
    return undefined;
  }
}
