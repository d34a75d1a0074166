/** `shiplog verify FILE` checks a backup as a restore would, and writes nothing. */
import { isShiplogError } from '../../base/errors.ts';
import { formatPosition } from '../../protocol/position.ts';
import { verifyBackup } from '../../storage/snapshot/install.ts';
import type { CommandContext } from '../command-context.ts';

export async function verifyBackupFile(
  { terminal, environment, exitWith }: CommandContext,
  path: string,
  asJson: boolean,
): Promise<void> {
  const backup = await verifyBackup(environment.disk, path).catch((error: unknown) => {
    if (!isShiplogError(error, 'data-directory-invalid')) throw error;
    if (asJson) terminal.json({ path, isSound: false, findings: [{ message: error.message }] });
    terminal.fail(error.message);
  });
  if (backup === undefined) return exitWith('notEqual');
  const { state, hasChecksum } = backup;
  const position = formatPosition(state.history.positionOf(state.lsn));
  if (asJson) terminal.json({ path, isSound: true, clusterId: state.clusterId, position, hasChecksum });
  if (hasChecksum) return terminal.success(`${path} is sound, and holds the data at ${position}`);
  terminal.fail(
    `found nothing wrong in ${path}, but it has no checksum of its own: ` +
      'compare it with the SHA-256 that `shiplog snapshot save` printed',
  );
  exitWith('notChecked');
}
