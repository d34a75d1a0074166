/**
 * The shared building blocks of Valibot schemas, which validate the JSON from peers and from disk. Each
 * complete schema is defined next to its TypeScript type.
 *
 * Note that `v.object` returns a copy without any unknown fields.
 */
import * as v from 'valibot';
import { isId } from './id.ts';

/** A non-negative integer, such as an LSN or a count. */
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
