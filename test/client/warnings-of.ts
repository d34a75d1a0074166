import { stub } from 'sinon';
import { forgetWarnings } from '../../lib/client/warnings.ts';

/** Runs `work`, and returns the warnings that it would cause in a new process. */
export async function warningsOf(work: () => unknown): Promise<readonly string[]> {
  forgetWarnings();
  const emitWarning = stub(process, 'emitWarning');
  try {
    await work();
    return emitWarning.args.map(([warning]) => String(warning));
  } finally {
    emitWarning.restore();
  }
}
