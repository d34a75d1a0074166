import type { Checkout } from '../checkout.ts';
import { type Schema, schemaFacts } from './schema-facts.ts';

type ValuesSchema = Schema & { readonly definitions?: Readonly<Record<string, Schema>> };

/** Describes the values that the Helm chart accepts, and their defaults. */
export function* chartFacts(checkout: Checkout): Generator<string> {
  const schema = checkout.document('config/helm/shiplog/values.schema.json') as ValuesSchema | undefined;
  if (schema === undefined) return;
  yield* schemaFacts('values', schema, {
    direction: 'input',
    named: schema.definitions ?? {},
    visited: new Set(),
  });
  yield* defaultFacts('values', checkout.document('config/helm/shiplog/values.yaml'));
}

function* defaultFacts(subject: string, value: unknown): Generator<string> {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) {
    for (const [name, member] of Object.entries(value)) yield* defaultFacts(`${subject}.${name}`, member);
  } else {
    yield `${subject} defaults to ${JSON.stringify(value)}`;
  }
}
