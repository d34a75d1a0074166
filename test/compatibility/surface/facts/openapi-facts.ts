import { type Schema, type SchemaUse, namedSchemaFacts, schemaFacts } from './schema-facts.ts';

const METHODS = ['get', 'head', 'put', 'post', 'patch', 'delete', 'options'] as const;

/** A parameter, a body, a response or a header, or a reference to one. */
interface Part {
  readonly $ref?: string;
  readonly name?: string;
  readonly in?: string;
  readonly required?: boolean;
  readonly schema?: Schema;
  readonly headers?: Record<string, Part>;
  readonly content?: Record<string, Part>;
}

interface Operation {
  readonly operationId: string;
  readonly tags?: readonly string[];
  readonly security?: readonly object[];
  readonly parameters?: readonly Part[];
  readonly requestBody?: Part;
  readonly responses: Record<string, Part>;
}

type PathItem = Partial<Record<(typeof METHODS)[number], Operation>> & Pick<Operation, 'parameters'>;

export interface Description {
  readonly paths: Record<string, PathItem>;
  readonly components: { readonly schemas: Record<string, Schema> };
}

/** Describes operations and schemas. Their names count too, because generated clients use them. */
export function* openApiFacts({ paths, components }: Description): Generator<string> {
  const input: SchemaUse = { direction: 'input', named: components.schemas, visited: new Set() };
  const output: SchemaUse = { direction: 'output', named: components.schemas, visited: new Set() };
  for (const [path, item] of Object.entries(paths)) {
    for (const method of METHODS) {
      const operation = item[method];
      if (operation === undefined) continue;
      yield `${operation.operationId} is ${method.toUpperCase()} ${path}`;
      yield* operationFacts(operation, item.parameters ?? []);
    }
  }
  for (const name of Object.keys(components.schemas)) {
    if (!input.visited.has(name)) yield* namedSchemaFacts(name, output);
  }

  function* operationFacts(operation: Operation, pathParameters: readonly Part[]): Generator<string> {
    const { operationId: subject, tags = [], security = [], parameters = [], requestBody } = operation;
    yield subject;
    for (const tag of tags) yield `${subject} has tag ${tag}`;
    for (const credentials of security) yield `${subject} admits ${JSON.stringify(credentials)}`;
    for (const parameter of [...pathParameters, ...parameters].map(resolved)) {
      yield* inputFacts(subject, `${parameter.in} ${parameter.name}`, parameter);
    }
    if (requestBody !== undefined) yield* inputFacts(subject, 'body', resolved(requestBody));
    for (const [status, response] of Object.entries(operation.responses)) {
      yield* partFacts(`${subject} ${status}`, resolved(response), output);
    }
  }

  function* inputFacts(subject: string, name: string, part: Part): Generator<string> {
    if (part.required === true) yield `${subject} requires ${name}`;
    yield* partFacts(`${subject} ${name}`, part, input);
  }

  function* partFacts(subject: string, part: Part, use: SchemaUse): Generator<string> {
    yield* schemaFacts(subject, part.schema ?? {}, use);
    if (use === output && part.required === true) yield `${subject} is always present`;
    for (const [name, inner] of Object.entries({ ...part.headers, ...part.content })) {
      yield* partFacts(`${subject} ${name}`, resolved(inner), use);
    }
  }

  function resolved(part: Part): Part {
    if (part.$ref === undefined) return part;
    const [kind, name] = part.$ref.split('/').slice(-2);
    const target = (components as Record<string, Record<string, unknown>>)[kind!]?.[name!];
    if (target === undefined) throw new Error(`the OpenAPI description lacks ${part.$ref}`);
    return target as Part;
  }
}
