/** Serves the web console's files. They need no token: they hold no data, and the user enters one there. */
import { extname } from 'node:path';

import { ShiplogError } from '../../base/errors.ts';
import { readConsoleFiles } from '../../env/console-files.ts';
import type { HttpContext, KoaRoute } from '../http-context.ts';

export const CONSOLE_ROUTE = '/console/';

const HEADERS = {
  'Content-Security-Policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
  'X-Content-Type-Options': 'nosniff',
  'Cache-Control': 'no-store',
} as const;

export function consoleRoute(): KoaRoute {
  let files: ReturnType<typeof readConsoleFiles> | undefined;
  const handle = async (ctx: HttpContext): Promise<void> => {
    const path = ctx.state.target.raw.split('?')[0]!;
    const name = path.slice(CONSOLE_ROUTE.length) || 'index.html';
    files ??= readConsoleFiles().catch((error: unknown) => {
      files = undefined;
      throw error;
    });
    const text = (await files).get(name);
    if (text === undefined) throw new ShiplogError('not-found', 'the console has no such file');
    ctx.set(HEADERS);
    ctx.type = extname(name);
    // The page's URLs are relative to `/`, but it is also served below the console's route.
    const isMovedPage = name === 'index.html' && path.startsWith(CONSOLE_ROUTE);
    ctx.body = isMovedPage ? text.replaceAll('="console/', '="') : text;
  };
  return { methods: ['GET'], path: CONSOLE_ROUTE, scope: 'open', handle };
}
