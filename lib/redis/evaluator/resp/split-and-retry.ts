import { ReplyError } from './reply.ts';

/**
 * Thrown when commands exceed a limit. Nothing was written, and a retry with fewer commands or keys may
 * succeed.
 */
export class SplitAndRetry extends ReplyError {}
