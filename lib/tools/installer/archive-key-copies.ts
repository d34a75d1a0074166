/**
 * Compares the copies of the archive's keys in a cluster's folder. Commands copy `shared/archive-keys` to the nodes, so
 * if that file is lost or wrong, the nodes' own folders hold the last copies.
 */
import { secretsOfKeyFile } from '../../archive/encryption/archive-keys.ts';
import { ShiplogError } from '../../base/errors.ts';
import { commandLine } from '../../env/observe/command-line.ts';
import { type FolderEditor, RETIRED_KEYS_FILE } from './folder-editor.ts';
import type { Machine } from './machine.ts';
import { installed } from './machine-settings.ts';
import { SHARED_FILES } from './shared-files.ts';

const FILE = SHARED_FILES.archiveKeys;

/**
 * Call this before a node's copy is replaced or removed. It accepts what an interrupted key change leaves behind.
 * @param incoming the text of a key file that the command puts into `shared`.
 * @throws ShiplogError `bad-config` if a node has, or needs, a key that the rest of the folder lacks.
 */
export async function checkNoKeyIsLost(
  editor: FolderEditor,
  nodes: readonly Machine[],
  incoming = '',
): Promise<void> {
  const shared = secretsOfKeyFile(`${incoming}\n${await editor.read('shared', FILE)}`);
  const kept = [...shared, ...secretsOfKeyFile(await editor.read(RETIRED_KEYS_FILE))];
  const sharedPath = editor.path('shared', FILE);
  for (const { name } of nodes) {
    const own = secretsOfKeyFile(await editor.read(name, FILE));
    if (own.every((secret) => shared.length > 0 && kept.includes(secret))) continue;
    const copy = commandLine(['cp', editor.path(name, FILE), sharedPath], {});
    throw new ShiplogError(
      'bad-config',
      `${editor.path(name, FILE)} has a key that ${sharedPath} lacks, so nothing was changed. ` +
        `Add the missing lines, or if that file is lost or wrong, replace it: ${copy}`,
    );
  }
  if (shared.length > 0) return;
  for (const node of nodes) {
    if (!(await editor.hasConfiguration(node))) continue;
    if ((await editor.readConfiguration(node))['archiveKeyFile'] !== installed(FILE)) continue;
    throw new ShiplogError(
      'bad-config',
      `${node.name} encrypts the archive, but ${sharedPath} has no key: copy it from ${installed(FILE)} on one of the nodes`,
    );
  }
}

/**
 * Call this before a new node gets the shared keys.
 * @throws ShiplogError `bad-config` unless all nodes have the same keys, in the same order.
 */
export async function checkKeysAgree(editor: FolderEditor, nodes: readonly Machine[]): Promise<void> {
  await checkNoKeyIsLost(editor, nodes);
  const shared = secretsOfKeyFile(await editor.read('shared', FILE)).join();
  for (const node of nodes) {
    if (!(await editor.hasConfiguration(node))) continue;
    if (secretsOfKeyFile(await editor.read(node.name, FILE)).join() === shared) continue;
    throw new ShiplogError(
      'bad-config',
      `${editor.path(node.name, FILE)} differs from ${editor.path('shared', FILE)}, so nothing was changed. ` +
        'Correct the wrong one. If `init add-archive-key` or `init retire-archive-keys` was interrupted, run it again',
    );
  }
}
