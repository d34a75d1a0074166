/** Encodes and decodes an epoch's object, which holds the epoch history up to that epoch. */
import * as v from 'valibot';
import { assert } from '../../base/errors.ts';
import { ID, WHOLE_NUMBER } from '../../base/schema.ts';
import { type Epoch, EpochHistory } from '../../protocol/epoch-history.ts';
import { packDocument, unpackDocument } from './envelope.ts';
import { damagedObject } from './object-errors.ts';
import { type EncodedObject, epochName } from './object-names.ts';

/** An epoch history with at least one epoch, as `EpochHistory.toJSON` writes it. */
export const HISTORY = v.pipe(
  v.array(
    v.object({
      number: WHOLE_NUMBER,
      id: ID,
      firstLsn: WHOLE_NUMBER,
      lastLsn: v.nullable(WHOLE_NUMBER),
      endChain: v.nullable(WHOLE_NUMBER),
    }),
  ),
  v.check((epochs) => epochs.length > 0 && epochs.every((epoch, index) => leadsTo(epoch, epochs[index + 1]))),
  v.transform((epochs) => new EpochHistory(epochs)),
);

const EPOCH_DOCUMENT = v.object({ clusterId: ID, history: HISTORY });

/** Encodes the object of the history's current epoch. */
export function encodeEpochObject(clusterId: string, history: EpochHistory): EncodedObject {
  assert(history.current !== undefined, 'an archived history has an epoch');
  return { name: epochName(clusterId, history.current), body: packDocument({ clusterId, history }) };
}

/** @throws ShiplogError `archive-damaged`. */
export function decodeEpochObject(name: string, body: Buffer): EpochHistory {
  const { clusterId, history } = unpackDocument(EPOCH_DOCUMENT, name, body);
  const ownName = epochName(clusterId, history.current!);
  if (ownName !== name) throw damagedObject(name, `it has the content of ${ownName}`);
  return history;
}

function leadsTo(epoch: Epoch, next: Epoch | undefined): boolean {
  if (next === undefined) return epoch.lastLsn === null;
  return epoch.lastLsn === next.firstLsn - 1 && epoch.number < next.number;
}
