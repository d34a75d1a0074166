/** `GET /openapi.json` serves docs/openapi.yaml as JSON. It holds no data, so it needs no token. */
import type { Router } from '@koa/router';

import type { HttpContext, HttpState } from '../http-context.ts';

const HEADERS = {
  'Content-Type': 'application/json',
  'Cache-Control': 'no-cache',
  'X-Content-Type-Options': 'nosniff',
} as const;

export function addOpenApiRoute(router: Router<HttpState>): void {
  let loading: Promise<Buffer> | undefined;
  router.get('/openapi.json', async (ctx: HttpContext) => {
    loading ??= loadJson().catch((error: unknown) => {
      loading = undefined;
      throw error;
    });
    const json = await loading;
    ctx.set(HEADERS);
    ctx.body = json;
  });
}

async function loadJson(): Promise<Buffer> {
  // The YAML parser is imported on demand, because most nodes are never asked for the description.
  const { readOpenApiDescription } = await import('../../env/openapi-description.ts');
  return Buffer.from(`${JSON.stringify(await readOpenApiDescription())}\n`);
}
