import type { Terminal } from '../terminal/terminal.ts';
import { urlsIn } from './common-options.ts';

const ORIGIN_WITH_PORT = /^https?:\/\/[^/]+:\d+\/?$/;

/**
 * Warns a user who names nodes as for `status`, where a command expects a prefix. The cluster would seem to
 * be empty. Keys may be URLs, so the prefix stays valid.
 */
export function warnOfUrlAsPrefix(
  terminal: Terminal,
  { prefix, url }: { readonly prefix: string | undefined; readonly url: string | undefined },
): void {
  if (prefix === undefined || url !== undefined) return;
  if (urlsIn(prefix).every((part) => ORIGIN_WITH_PORT.test(part))) {
    terminal.warn('the URL is taken as a prefix of keys; to name a node, put --url before it');
  }
}
