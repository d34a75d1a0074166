/** Checks the argument that says where a backup or an export goes. */
import { stat } from 'node:fs/promises';
import { ShiplogError } from '../../base/errors.ts';
import { beginsLikeUrl } from '../../config/option-types.ts';

const STANDARD_OUTPUT = ['-', '/dev/stdout', '/dev/fd/1'];

/**
 * @param content is what the command writes, such as `export`.
 * @throws ShiplogError `bad-request` unless `file` is a new file, or standard output without `--json`.
 */
export async function checkOutput(
  file: string,
  content: string,
  { json }: { readonly json?: boolean },
): Promise<'standard-output' | 'new-file'> {
  if (STANDARD_OUTPUT.includes(file)) {
    if (json !== true) return 'standard-output';
    throw refusal(`with --json, name a file: standard output has the ${content} itself`);
  }
  if (file === '') throw refusal('the name of the file is empty');
  if (beginsLikeUrl(file)) {
    throw refusal(
      `the ${content} goes into a file on this machine, not to a URL; to copy keys between clusters, run ` +
        '`shiplog export --url SOURCE | shiplog import - --url TARGET`',
    );
  }
  // If the path can't be examined, the creation of the file reports why.
  const existing = await stat(file).catch(() => undefined);
  if (existing === undefined) return 'new-file';
  if (existing.isFile() || existing.isDirectory()) {
    throw refusal(`${file} exists already: name another file, or remove it first`);
  }
  throw refusal(`${file} is no regular file: give \`-\` for standard output, and \`> ${file}\``);
}

function refusal(message: string): ShiplogError {
  return new ShiplogError('bad-request', message);
}
