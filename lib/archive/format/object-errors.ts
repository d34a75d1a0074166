/** The errors for an object that can't be used. Each has the object's name in `extra.object`. */
import { ShiplogError } from '../../base/errors.ts';

export function damagedObject(name: string, reason: string, cause?: unknown): ShiplogError {
  return unusable(name, `is damaged: ${reason}`, cause);
}

export function missingObject(name: string): ShiplogError {
  return unusable(name, 'is missing');
}

export function coldObject(name: string, cause?: unknown): ShiplogError {
  return unusable(name, "is in cold storage, and can't be read until the store has thawed it", cause);
}

export function newerFormat(name: string, version: number, versionMax: number): ShiplogError {
  return unusable(
    name,
    `has format ${version}, this version of Shiplog reads up to ${versionMax}: ` +
      'run the newer Shiplog that wrote it',
  );
}

function unusable(name: string, problem: string, cause?: unknown): ShiplogError {
  return new ShiplogError('archive-damaged', `the archive's object ${name} ${problem}`, {
    cause,
    extra: { object: name },
  });
}
