import { DAMAGE_REMEDY } from '../damage-remedy.ts';
import { ShiplogError } from '../../base/errors.ts';

/** Creates a `log-damaged` error that names the file, the offset and the remedy. */
export function damaged(path: string, offset: number, what: string, cause?: unknown): ShiplogError {
  return new ShiplogError('log-damaged', `${path}, offset ${offset}: ${what}; ${DAMAGE_REMEDY}`, { cause });
}
