/** Reads the OpenAPI description of the calls for clients, which is part of the documentation. */
import { readFile } from 'node:fs/promises';
import { load } from 'js-yaml';

export async function readOpenApiDescription(): Promise<unknown> {
  return load(await readFile(new URL('../../docs/openapi.yaml', import.meta.url), 'utf8'));
}
