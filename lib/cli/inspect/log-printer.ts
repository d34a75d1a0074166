/** Prints a log with one line per record, as text or as JSON. */
import { unreachable } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';
import type { Operation } from '../../protocol/operation.ts';
import { epochTagOf, formatPosition } from '../../protocol/position.ts';
import { valueDocumentOf } from '../../protocol/value.ts';
import { printable } from '../../env/observe/printable.ts';
import type { ControlFrame } from '../../cluster/replication/stream-protocol.ts';
import { type FrameHeader, lastLsnOf } from '../../storage/wal/frame.ts';
import type { Mark } from '../../storage/wal/mark.ts';
import type { Segment } from '../../storage/wal/segment.ts';
import { describeValue } from '../terminal/describe-value.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { printableJson } from '../terminal/printable-json.ts';

export interface LogPrinterOptions {
  readonly asJson: boolean;
  readonly withValues: boolean;
}

/** The largest timestamp that a `Date` can represent. */
const CALENDAR_MS_MAX = 8.64e15;

export class LogPrinter {
  readonly #terminal: Terminal;
  readonly #options: LogPrinterOptions;
  /**
   * Maps each epoch's number to its id. A printed position such as `1.c04d-42` needs both (`1` and `c04d`),
   * but logged writes carry only the number. The ids are collected from other parts of the input, such as
   * segment headers.
   */
  readonly #epochIds = new Map<number, string>();

  constructor(terminal: Terminal, options: LogPrinterOptions) {
    this.#terminal = terminal;
    this.#options = options;
  }

  segment({ path, header, sizeBytes }: Segment): void {
    const { clusterId, epoch, before, createdMs } = header;
    this.#epochIds.set(epoch.number, epoch.id);
    this.#line(
      {
        kind: 'segment',
        path,
        clusterId,
        epoch,
        afterLsn: before.lsn,
        chain: before.chain,
        createdMs,
        sizeBytes,
      },
      [
        '-',
        'segment',
        `${path}: ${sizeBytes} bytes, cluster ${clusterId}, after LSN ${before.lsn}, ` +
          `made ${readableTime(createdMs)}`,
      ],
    );
  }

  frame(header: FrameHeader, operations: readonly Operation[], frameBytes: number, offset?: number): void {
    const { firstLsn, epochNumber, operationCount, chain, wallMs } = header;
    for (const operation of operations) this.#noteEpochs(operation);
    const lastLsn = lastLsnOf(header);
    this.#line(
      {
        kind: 'frame',
        position: this.#position(epochNumber, firstLsn) ?? null,
        firstLsn,
        lastLsn,
        epochNumber,
        chain,
        wallMs,
        frameBytes,
        ...(offset === undefined ? {} : { offset }),
      },
      [
        this.#position(epochNumber, firstLsn) ?? untagged(epochNumber, firstLsn),
        'frame',
        `${operationCount === 1 ? '1 operation' : `${operationCount} operations, through LSN ${lastLsn}`}, ` +
          `${frameBytes} bytes, chain ${hex32(chain)}, ${readableTime(wallMs)}`,
      ],
    );
    for (const [index, operation] of operations.entries()) {
      this.#operation(operation, epochNumber, firstLsn + index);
    }
  }

  mark({ kind, durable }: Mark, offset: number): void {
    this.#line({ kind: 'mark', mark: kind, durableLsn: durable.lsn, chain: durable.chain, offset }, [
      '-',
      'mark',
      `${kind}: durable through LSN ${durable.lsn}, chain ${hex32(durable.chain)}`,
    ]);
  }

  control(control: ControlFrame): void {
    const { kind, ...content } = control;
    if (control.kind === 'heartbeat') this.#epochIds.set(control.epoch.number, control.epoch.id);
    this.#line({ kind: 'control', control: kind, ...content }, [
      '-',
      'control',
      `${kind} ${JSON.stringify(content)}`,
    ]);
  }

  #operation(operation: Operation, epochNumber: number, lsn: number): void {
    const known = this.#position(epochNumber, lsn);
    const position = known ?? untagged(epochNumber, lsn);
    const head = { position: known ?? null, lsn };
    switch (operation.kind) {
      case 'put': {
        const { value, ...rest } = operation;
        const valueBytes = Buffer.byteLength(value);
        this.#line(
          { ...head, ...rest, valueBytes, ...(this.#options.withValues ? valueDocumentOf(value) : {}) },
          [
            position,
            'put',
            operation.key,
            String(valueBytes),
            ...(this.#options.withValues ? [describeValue(value)] : []),
          ],
        );
        break;
      }
      case 'renew':
        this.#line({ ...head, ...operation }, [
          position,
          'renew',
          operation.key,
          String(operation.valueBytes),
        ]);
        break;
      case 'delete':
        this.#line({ ...head, ...operation }, [position, 'delete', operation.key]);
        break;
      case 'answer':
        this.#line({ ...head, ...operation }, [position, 'answer', operation.requestId, operation.outcome]);
        break;
      case 'epoch-begin': {
        const { begin, epoch, parent, parentEnd } = operation;
        const origin =
          parent === null
            ? 'no parent'
            : `continues epoch ${parent.number} (${parent.id}) after LSN ${parentEnd.lsn}`;
        this.#line({ ...head, ...operation }, [
          position,
          operation.kind,
          `${begin}: epoch ${epoch.number} (${epoch.id}), ${origin}`,
        ]);
        break;
      }
      case 'epoch-end': {
        const { targetNodeId, nextEpoch } = operation;
        this.#line({ ...head, ...operation }, [
          position,
          operation.kind,
          `handed over to node ${targetNodeId}, for epoch ${nextEpoch.number} (${nextEpoch.id})`,
        ]);
        break;
      }
      default:
        unreachable(operation);
    }
  }

  #noteEpochs(operation: Operation): void {
    if (operation.kind !== 'epoch-begin') return;
    const { epoch, parent } = operation;
    this.#epochIds.set(epoch.number, epoch.id);
    if (parent !== null) this.#epochIds.set(parent.number, parent.id);
  }

  /**
   * Formats a log position. Returns undefined if the input has not revealed the epoch's id yet, which happens
   * when a stream starts in the middle of an epoch.
   */
  #position(epochNumber: number, lsn: number): string | undefined {
    const id = this.#epochIds.get(epochNumber);
    return id === undefined ? undefined : formatPosition({ epochNumber, epochTag: epochTagOf(id), lsn });
  }

  #line(document: Readonly<Record<string, unknown>>, columns: readonly string[]): void {
    this.#terminal.write(
      this.#options.asJson ? `${printableJson(document)}\n` : `${columns.map(printable).join('\t')}\n`,
    );
  }
}

/** Formats a log position whose epoch id is unknown, as in `1.?-42`. Nodes don't accept this form. */
function untagged(epochNumber: number, lsn: number): string {
  return `${epochNumber}.?-${lsn}`;
}

function readableTime(ms: number): string {
  return ms <= CALENDAR_MS_MAX ? new Date(ms).toISOString() : `${ms} ms`;
}
