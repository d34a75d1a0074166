/** `GET /wal` as a peer may send it. */
import { expect } from 'chai';
import * as fc from 'fast-check';
import { crc32 } from 'node:zlib';

import { isShiplogError } from '../../../lib/base/errors.ts';
import {
  type ControlFrame,
  StreamDecoder,
  encodeControl,
} from '../../../lib/cluster/replication/stream-protocol.ts';
import { type FuzzTarget, always } from './fuzz-target.ts';
import { type Json, spoiledBytes, spoiledJson } from './spoiled.ts';

const [CLUSTER, NODE] = ['c1'.repeat(16), 'a1'.repeat(16)];
const MEMBERS = [{ nodeId: NODE, name: 'primary', url: 'http://primary:4455', isSettled: true }];
const CONTROLS: readonly ControlFrame[] = [
  { kind: 'salt', salt: '0123456789abcdef' },
  {
    kind: 'hello',
    streamId: 'ee'.repeat(16),
    clusterId: CLUSTER,
    nodeId: NODE,
    nodeName: 'primary',
    members: MEMBERS,
    writeLevel: 14,
  },
  {
    kind: 'heartbeat',
    lsn: 42,
    epoch: { number: 1, id: '1e'.repeat(16) },
    wallMs: 1_700_000_000_000,
    path: [NODE],
  },
  { kind: 'members', listCount: 2, members: MEMBERS },
  { kind: 'end', reason: 'the node is stopping' },
];
const HEADER_BYTES = 16;

/** Another payload under checksums that are right. */
function withPayload(control: ControlFrame, content: Json): Buffer {
  const header = Buffer.from(encodeControl(control).subarray(0, HEADER_BYTES));
  const payload = Buffer.from(JSON.stringify(content));
  header.writeUInt32LE(payload.length, 8);
  header.writeUInt32LE(crc32(payload, crc32(header.subarray(0, 12))), 12);
  return Buffer.concat([header, payload]);
}

/** Records whose checksums are right, and whose content is not. */
export const spoiledControl: fc.Arbitrary<Buffer> = fc
  .nat(CONTROLS.length - 1)
  .chain((index) =>
    spoiledJson([JSON.parse(JSON.stringify(CONTROLS[index])) as Json]).map((content) =>
      withPayload(CONTROLS[index]!, content),
    ),
  );

export const stream: FuzzTarget = {
  name: 'stream',
  cases: 5_000,
  open: async () => ({
    property: always(
      fc.tuple(
        fc.array(fc.oneof(spoiledControl, spoiledBytes(CONTROLS.map(encodeControl))), {
          minLength: 1,
          maxLength: 3,
        }),
        fc.integer({ min: 1, max: 200 }),
      ),
      ([records, chunkBytes]) => {
        const bytes = Buffer.concat(records);
        const decoder = new StreamDecoder();
        try {
          for (let at = 0; at < bytes.length; at += chunkBytes) {
            [...decoder.push(bytes.subarray(at, at + chunkBytes))];
          }
        } catch (error) {
          expect(isShiplogError(error, 'peer-protocol'), String(error)).to.equal(true);
        }
      },
    ),
  }),
};
