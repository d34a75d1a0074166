const CONSTRAINTS = [
  'minimum',
  'maximum',
  'minLength',
  'maxLength',
  'minItems',
  'maxItems',
  'pattern',
] as const;

/** The part of JSON Schema that the OpenAPI description and the chart use. */
export interface Schema extends Partial<Record<(typeof CONSTRAINTS)[number], number | string>> {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly format?: string;
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly default?: unknown;
  readonly required?: readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly items?: Schema;
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
}

export interface SchemaUse {
  /** A required member is a demand in an input, and an offer in an output. */
  readonly direction: 'input' | 'output';
  /** The schemas that a `$ref` can name. */
  readonly named: Readonly<Record<string, Schema>>;
  /** The names that have been described for this direction. Each is described once. */
  readonly visited: Set<string>;
}

/** Describes a schema, and the named schemas that it refers to. */
export function* schemaFacts(subject: string, schema: Schema, use: SchemaUse): Generator<string> {
  yield subject;
  if (schema.$ref !== undefined) {
    const name = schema.$ref.split('/').at(-1)!;
    yield `${subject} is ${name}`;
    yield* namedSchemaFacts(name, use);
  }
  for (const type of [schema.type ?? []].flat()) yield `${subject} is ${type}`;
  for (const value of listedValues(schema)) yield `${subject} may be ${JSON.stringify(value)}`;
  if (schema.format !== undefined) yield `${subject} has format ${schema.format}`;
  if (schema.default !== undefined) yield `${subject} defaults to ${JSON.stringify(schema.default)}`;

  if (use.direction === 'input') yield* demandFacts(subject, schema);
  else for (const name of schema.required ?? []) yield `${subject}.${name} is always present`;

  const { properties = {}, additionalProperties, items, oneOf = [], anyOf = [], allOf = [] } = schema;
  for (const [name, member] of Object.entries(properties)) {
    yield* schemaFacts(`${subject}.${name}`, member, use);
  }
  if (typeof additionalProperties === 'object') yield* schemaFacts(`${subject}.*`, additionalProperties, use);
  if (items !== undefined) yield* schemaFacts(`${subject}[]`, items, use);
  for (const part of [...oneOf, ...anyOf, ...allOf]) yield* schemaFacts(subject, part, use);
}

export function* namedSchemaFacts(name: string, use: SchemaUse): Generator<string> {
  const schema = use.named[name];
  if (schema === undefined || use.visited.has(name)) return;
  use.visited.add(name);
  yield* schemaFacts(`schema ${name}`, schema, use);
}

function* demandFacts(subject: string, schema: Schema): Generator<string> {
  for (const name of schema.required ?? []) yield `${subject} requires member ${name}`;
  if (listedValues(schema).length > 0) yield `${subject} requires a listed value`;
  if (schema.additionalProperties === false) yield `${subject} requires known members`;
  for (const name of CONSTRAINTS) {
    if (schema[name] !== undefined) yield `${subject} requires ${name} ${schema[name]}`;
  }
}

function listedValues(schema: Schema): readonly unknown[] {
  return schema.enum ?? (schema.const === undefined ? [] : [schema.const]);
}
