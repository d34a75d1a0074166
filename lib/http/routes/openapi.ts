/** `GET /openapi.json` serves docs/openapi.yaml as JSON. Code generators fetch it without a token. */
import type { HttpContext, KoaRoute } from '../http-context.ts';

const HEADERS = {
  'Content-Type': 'application/json',
  'Cache-Control': 'no-cache',
  'X-Content-Type-Options': 'nosniff',
} as const;

export function openApiRoute(): KoaRoute {
  let loading: Promise<Buffer> | undefined;
  const handle = async (ctx: HttpContext): Promise<void> => {
    loading ??= loadJson().catch((error: unknown) => {
      loading = undefined;
      throw error;
    });
    const json = await loading;
    ctx.set(HEADERS);
    ctx.body = json;
  };
  return { methods: ['GET'], path: '/openapi.json', scope: 'open', handle };
}

async function loadJson(): Promise<Buffer> {
  // The YAML parser is imported on demand, because most nodes are never asked for the description.
  const { readOpenApiDescription } = await import('../../env/openapi-description.ts');
  return Buffer.from(`${JSON.stringify(await readOpenApiDescription())}\n`);
}
