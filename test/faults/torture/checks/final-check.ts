/**
 * The end of a run: all nodes say that they are equal, and somebody who knows nothing of lib/ reads their
 * logs and gets the same table as over HTTP.
 */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import { showValue } from '../../histories/describe-record.ts';
import { type DecodedFrame, type DecodedLog, decodeLog, foldLog } from '../../../support/second-decoder.ts';
import type { Finding, Reading } from './history-check.ts';
import { SHIPLOG } from '../rig/spawn-node.ts';

const VERIFY_TIMEOUT_MS = 60_000;
/**
 * The checksum of the frame header: seeded with the salt of the segment, the only bytes in which nodes may
 * differ.
 */
const LOCAL_CHECKSUM = { start: 44, end: 48 };

/**
 * `shiplog verify URL URL`.
 * @returns what it said when the nodes are not equal.
 */
export function verifyNodes(urls: readonly string[]): Promise<readonly Finding[]> {
  return new Promise((resolve, reject) => {
    const [node, ...args] = SHIPLOG;
    execFile(node, [...args, 'verify', ...urls], { timeout: VERIFY_TIMEOUT_MS }, (error, stdout, stderr) => {
      if (error === null) {
        // It has to have said so: exit code 0 alone could also be that of an empty command.
        if (!`${stdout}${stderr}`.includes('equal at')) {
          reject(
            new Error(
              `shiplog verify ended with 0, but does not say that the nodes are equal: ${stdout}${stderr}`,
            ),
          );
        } else {
          resolve([]);
        }
        return;
      }
      resolve([
        {
          kind: 'different',
          key: '',
          detail: `shiplog verify exited with ${String(error.code)}: ${stdout}${stderr}`,
        },
      ]);
    });
  });
}

/**
 * The logs of nodes that were stopped cleanly, read by the second decoder: where two hold the same LSNs,
 * they hold the same bytes; all end alike; and as far as each reaches back, it says what HTTP said.
 * @param readings what the primary answered last for every key that was ever written.
 * @throws Error where there is nothing to compare, or no log begins with LSN 1 despite `needsWholeLog`.
 */
export function compareLogs(
  nodes: readonly { readonly name: string; readonly dataDirectory: string }[],
  readings: readonly Reading[],
  { needsWholeLog = false } = {},
): readonly Finding[] {
  const decoded = nodes.map(({ name, dataDirectory }) => ({
    name,
    dataDirectory,
    log: decodeLog(logDirectoryOf(dataDirectory)),
  }));
  const logs = decoded.filter(({ log }) => log.frames.length > 0);
  if (logs.length < 2) {
    throw new Error(`${logs.length} logs have frames, expected at least 2: nothing can be told from them`);
  }

  const findings: Finding[] = [];
  const different = (detail: string, key = ''): void =>
    void findings.push({ kind: 'different', key, detail });
  const reference = logs.reduce((longest, each) =>
    each.log.frames[0]!.firstLsn < longest.log.frames[0]!.firstLsn ? each : longest,
  );
  const isWhole = reference.log.frames[0]!.firstLsn === 1;
  if (needsWholeLog && !isWhole) throw new Error('no log begins with LSN 1: nothing can be told from them');
  const byFirstLsn = new Map(reference.log.frames.map((frame) => [frame.firstLsn, frame]));
  const referenceEnd = reference.log.frames.at(-1)!.lastLsn;
  for (const { name, log } of logs) {
    findings.push(...notClean(name, log));
    const end = log.frames.at(-1)!.lastLsn;
    if (end !== referenceEnd) {
      different(`the log of ${reference.name} ends with LSN ${referenceEnd}, that of ${name} with ${end}`);
    }
    const odd = log.frames.find((frame) => {
      const other = byFirstLsn.get(frame.firstLsn);
      return other === undefined || !sharedBytes(frame).equals(sharedBytes(other));
    });
    if (odd !== undefined) {
      different(
        `the frame of LSN ${odd.firstLsn} in ${odd.file} of ${name} is not that of ${reference.name}`,
      );
    }
  }

  // Only who took a snapshot after the last write has nothing behind it.
  for (const { name, dataDirectory, log } of decoded) {
    const beginsAfterLsn = snapshotLsnOf(dataDirectory);
    if (log.frames.length === 0 && beginsAfterLsn !== referenceEnd) {
      different(
        `the log of ${name} has no frames after LSN ${beginsAfterLsn}, ` +
          `that of ${reference.name} ends with ${referenceEnd}`,
      );
    }
  }

  const touched = new Set(
    reference.log.frames.flatMap(({ operations }) =>
      operations.flatMap((operation) =>
        operation.kind === 'put' || operation.kind === 'delete' ? [operation.key] : [],
      ),
    ),
  );
  const fold = foldLog(reference.log.frames);
  for (const { key, value, position } of readings) {
    // What the oldest log no longer has, it can say nothing about.
    if (!touched.delete(key) && !isWhole) continue;
    const row = fold.get(key);
    if ((row?.value ?? null) !== value || (position !== null && position.lsn !== row?.lsn)) {
      different(
        `the log of ${reference.name} says ${showValue(row?.value ?? null)} at LSN ${row?.lsn}, ` +
          `HTTP says ${showValue(value)} at LSN ${position?.lsn}`,
        key,
      );
    }
  }
  if (touched.size > 0) {
    findings.push({
      kind: 'phantom',
      key: '',
      detail: `the log of ${reference.name} holds ${touched.size} keys that nobody wrote`,
    });
  }
  return findings;
}

/** CURRENT names the generation that holds the data. */
export function logDirectoryOf(dataDirectory: string): string {
  const generation = /"generation": "(gen-\d{6})"/.exec(
    readFileSync(join(dataDirectory, 'CURRENT'), 'utf8'),
  )?.[1];
  if (generation === undefined) throw new Error(`${dataDirectory}/CURRENT names no generation`);
  return join(dataDirectory, generation, 'wal');
}

/** CURRENT says after which position the log of that generation begins. */
function snapshotLsnOf(dataDirectory: string): number {
  return Number(/"lsn": (\d+)/.exec(readFileSync(join(dataDirectory, 'CURRENT'), 'utf8'))?.[1]);
}

function notClean(name: string, { end }: DecodedLog): readonly Finding[] {
  if (end.kind === 'clean') return [];
  return [
    {
      kind: 'different',
      key: '',
      detail: `the ${name}'s log is ${end.kind} at ${end.file}:${end.offset}: ${end.reason}`,
    },
  ];
}

function sharedBytes({ bytes }: DecodedFrame): Buffer {
  return Buffer.concat([bytes.subarray(0, LOCAL_CHECKSUM.start), bytes.subarray(LOCAL_CHECKSUM.end)]);
}
