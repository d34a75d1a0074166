import { type ErrorListener, codeOf } from './adapter-options.ts';

/** A client can remember two log positions that a failover has lost, and reports each loss once. */
const LOSSES_MAX = 2;

/**
 * Runs a read, and repeats the read if the client reports that a failover lost some recent write. The lost
 * write rarely concerns the page that happens to read next, so only `onError` receives the report.
 */
export async function readDespiteLoss<Result>(
  read: () => Promise<Result>,
  onError: ErrorListener | undefined,
): Promise<Result> {
  for (let losses = 0; ; losses += 1) {
    try {
      return await read();
    } catch (error) {
      if (losses === LOSSES_MAX || codeOf(error) !== 'position-lost') throw error;
      onError?.(error);
    }
  }
}
