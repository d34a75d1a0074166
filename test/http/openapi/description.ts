/** The OpenAPI description as tests see it: a list of operations, with their references resolved. */
import { readOpenApiDescription } from '../../../lib/env/openapi-description.ts';

export type Schema = Readonly<Record<string, unknown>>;
/** Maps each media type to the schema of such a body. */
export type Content = Readonly<Record<string, { readonly schema: Schema }>>;

export interface Parameter {
  readonly name: string;
  readonly in: 'path' | 'query' | 'header';
  readonly required?: boolean;
  readonly schema: Schema;
}

export interface DescribedResponse {
  readonly headers?: Readonly<Record<string, { readonly required?: boolean; readonly schema: Schema }>>;
  readonly content?: Content;
}

export interface Operation {
  readonly method: string;
  /** The path, such as `/get/{key}`. */
  readonly path: string;
  /** The name in the node's table of routes, such as `GET /get/`. */
  readonly route: string;
  readonly parameters: readonly Parameter[];
  readonly security: readonly { readonly token?: readonly string[] }[];
  readonly requestBody?: { readonly content: Content };
  /** The responses by their status, or by a range such as `4XX`. */
  readonly responses: Readonly<Record<string, DescribedResponse>>;
}

interface Description {
  readonly paths: Readonly<Record<string, { readonly parameters?: readonly Parameter[] }>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

export const DESCRIPTION = (await readOpenApiDescription()) as Description;

export const OPERATIONS: readonly Operation[] = Object.entries(resolved(DESCRIPTION.paths)).flatMap(
  ([path, { parameters: shared = [], ...methods }]) =>
    Object.entries(methods as Record<string, Partial<Operation>>).map(([name, operation]) => ({
      ...(operation as Operation),
      method: name.toUpperCase(),
      path,
      route: `${name.toUpperCase()} ${path.replace('{key}', '')}`,
      parameters: [...shared, ...(operation.parameters ?? [])],
    })),
);

export function queryNamesOf({ parameters }: Operation): readonly string[] {
  return parameters.filter((parameter) => parameter.in === 'query').map(({ name }) => name);
}

/** Returns a copy in which each `$ref` is replaced by its target. */
function resolved<Part>(part: Part): Part {
  const replace = (_name: string, value: { readonly $ref?: string } | null): unknown => {
    if (value?.$ref === undefined) return value;
    let target: unknown = DESCRIPTION;
    for (const name of value.$ref.split('/').slice(1)) target = (target as Record<string, unknown>)[name];
    return target;
  };
  return JSON.parse(JSON.stringify(part, replace)) as Part;
}
