/**
 * JSON from peers and from disks is validated by Valibot schemas, each beside the type that it describes.
 * `v.object` copies the known fields and drops all others. This file has the parts that many schemas share.
 */
import * as v from 'valibot';
import { isId } from './id.ts';

/** A whole number from 0 on, such as an LSN or a count. */
export const WHOLE_NUMBER = v.pipe(v.number(), v.safeInteger(), v.minValue(0));

/** The id of a node, a cluster, an epoch or a stream. */
export const ID = v.custom<string>((value) => typeof value === 'string' && isId(value));

/** Returns the validated copy of a value, or undefined if the value does not fit the schema. */
export function validated<Output>(
  schema: v.GenericSchema<unknown, Output>,
  value: unknown,
): Output | undefined {
  const result = v.safeParse(schema, value, { abortEarly: true });
  return result.success ? result.output : undefined;
}
