/** The log as somebody else may have written it: with checksums that are right. */
import { expect } from 'chai';
import * as fc from 'fast-check';

import { isShiplogError } from '../../../lib/base/errors.ts';
import {
  OperationFormatError,
  checkOperations,
  decodeOperations,
  encodeOperations,
} from '../../../lib/protocol/operation-codec.ts';
import { chainOfFrame, saltSeed, sealFrameHeader } from '../../../lib/storage/wal/frame.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';
import { decodeFiles } from '../../support/second-decoder.ts';
import {
  DIRECTORY,
  EPOCH,
  FIRST_EPOCH,
  del,
  frame,
  makeWalDirectory,
  openWal,
  put,
} from '../../storage/wal/wal-under-test.ts';
import { type FuzzTarget, always, alwaysInTheEnd } from './fuzz-target.ts';
import { spoiledBytes } from './spoiled.ts';

const SAMPLES = [
  encodeOperations([put('key', 'value'), del('key'), put('\u{1f6a2}', 'ü'.repeat(30))]),
  encodeOperations([
    { kind: 'put', key: 'k', value: '', expiresAtMs: 5, requestId: 'ab'.repeat(16) } as never,
  ]),
  encodeOperations(FIRST_EPOCH.operations),
  encodeOperations([
    { kind: 'epoch-end', targetNodeId: 'aa'.repeat(16), nextEpoch: { number: 2, id: 'bb'.repeat(16) } },
  ]),
];

/** Payloads of frames: read whole or refused. */
export const operations: FuzzTarget = {
  name: 'operations',
  cases: 6_500,
  open: async () => ({
    property: always(fc.tuple(spoiledBytes(SAMPLES), fc.integer({ min: 1, max: 4 })), ([payload, count]) => {
      try {
        checkOperations(payload, count);
      } catch (error) {
        expect(error).to.be.instanceOf(OperationFormatError);
        return;
      }
      expect(
        encodeOperations(decodeOperations(payload, count)).equals(payload),
        'what is accepted says the same when it is written again',
      ).to.equal(true);
    }),
  }),
};

/** Whole logs: opened or refused. */
export const log: FuzzTarget = {
  name: 'log',
  cases: 1_250,
  open: async () => {
    const disk = new MemoryDisk({ seed: 1 });
    await makeWalDirectory(disk);
    const wal = await openWal(disk);
    await wal.append([FIRST_EPOCH]);
    await wal.append([frame([put('a', 'b'), del('a')]), frame([put('c', 'd'.repeat(60))], EPOCH)]);
    const [name, sample] = [...disk.contents(DIRECTORY)].find(([each]) => each.endsWith('.wal'))!;
    const { frames } = decodeFiles(new Map([[name, sample]]));
    return {
      property: alwaysInTheEnd(
        fc.tuple(spoiledBytes(frames.map(({ bytes }) => bytes)), fc.nat(frames.length - 1), fc.boolean()),
        async ([spoiled, index, isSealed]) => {
          const { offset, endOffset } = frames[index]!;
          const content = Buffer.concat([sample.subarray(0, offset), spoiled, sample.subarray(endOffset)]);
          if (isSealed && spoiled.length >= 48) {
            const whole = content.subarray(offset, offset + spoiled.length);
            whole.writeUInt32LE(spoiled.length - 48, 4);
            whole.writeUInt32LE(chainOfFrame(whole, frames[index - 1]?.chain ?? 0), 40);
            sealFrameHeader(content, offset, saltSeed(sample.subarray(80, 88)));
          }
          const damaged = new MemoryDisk({ seed: 1 });
          damaged.place(`${DIRECTORY}/${name}`, content);
          try {
            const opened = await openWal(damaged, { tailBytesMax: 4096 });
            for await (const { lastLsn } of opened.readBatches(0)) {
              expect(lastLsn).to.be.at.most(opened.end.lsn);
            }
          } catch (error) {
            expect(isShiplogError(error, 'log-damaged'), String(error)).to.equal(true);
          }
        },
      ),
    };
  },
};
