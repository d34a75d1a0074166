import { ReplyError } from './reply.ts';

/** Says that nothing was written, and that a part of the same work may succeed. */
export class SplitAndRetry extends ReplyError {}
