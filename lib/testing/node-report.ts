import type { ErrorCode } from '../base/errors.ts';

/** A message from a test store's node to the test process: one line of JSON on the node's standard output. */
export type NodeReport =
  | { readonly kind: 'created'; readonly directory: string }
  | { readonly kind: 'listening'; readonly url: string }
  | { readonly kind: 'failed'; readonly code: ErrorCode; readonly message: string };
