import { DAMAGE_REMEDY } from '../damage-remedy.ts';
import { ShiplogError } from '../../base/errors.ts';

/** What a log says of itself, with what can be done. */
export function damaged(path: string, offset: number, what: string, cause?: unknown): ShiplogError {
  return new ShiplogError('log-damaged', `${path}, offset ${offset}: ${what}; ${DAMAGE_REMEDY}`, { cause });
}
