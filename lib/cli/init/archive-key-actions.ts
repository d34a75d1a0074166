/**
 * Adds and retires the archive's keys in a cluster's folder.
 *
 * A new key takes one round of installations. A node that becomes the primary before it has the key uploads nothing, and
 * keeps its log, so the order of the machines does not matter.
 */
import { join } from 'node:path';
import { linesOfKeyFile, newArchiveKey, parseArchiveKeys } from '../../archive/encryption/archive-keys.ts';
import { ShiplogError } from '../../base/errors.ts';
import { takesWrites } from '../../client/admin/find-primary.ts';
import { type EncryptionStatus, PLAIN } from '../../protocol/archive-document.ts';
import { commandLine } from '../../env/observe/command-line.ts';
import { checkNoKeyIsLost } from '../../tools/installer/archive-key-copies.ts';
import { type ClusterDescription, readDescription } from '../../tools/installer/cluster-description.ts';
import { FolderEditor, type FolderPlace } from '../../tools/installer/folder-editor.ts';
import { urlOfMachine } from '../../tools/installer/machine.ts';
import { installed } from '../../tools/installer/machine-settings.ts';
import { jsonText } from '../../tools/installer/private-files.ts';
import { SHARED_FILES } from '../../tools/installer/shared-files.ts';
import { tokenClient } from '../../tools/installer/token-client.ts';
import { TokenSet } from '../../tools/installer/token-set.ts';
import type { CommandContext } from '../command-context.ts';
import { initCommand, suggestInstalling } from './next-commands.ts';

const FILE = SHARED_FILES.archiveKeys;

export function warnOfArchiveKey({ terminal }: CommandContext, directory: string): void {
  terminal.warn(
    `The archive is lost without its key, ${join(directory, 'shared', FILE)}. Keep a copy outside the nodes and the bucket.`,
  );
}

export async function addArchiveKey(context: CommandContext, place: FolderPlace): Promise<void> {
  const { terminal, environment } = context;
  const cluster = await readDescription(environment.disk, place.directory);
  if (cluster.archive === undefined) {
    throw new ShiplogError('bad-config', 'this cluster has no archive to encrypt');
  }
  const editor = new FolderEditor(environment, place);
  await editor.checkComplete(cluster.nodes);
  await checkNoKeyIsLost(editor, cluster.nodes);
  const configurations = await Promise.all(cluster.nodes.map((node) => editor.readConfiguration(node)));
  const text = `${newArchiveKey(environment.random)}\n${(await editor.read('shared', FILE)) || `${PLAIN}\n`}`;
  const [key] = parseArchiveKeys(editor.path('shared', FILE), text).keys;
  await writeKeys(editor, cluster, text);
  const newlyKeyed = cluster.nodes.filter(
    (_, index) => configurations[index]!['archiveKeyFile'] === undefined,
  );
  for (const node of newlyKeyed) {
    const configuration = { ...configurations[cluster.nodes.indexOf(node)], archiveKeyFile: installed(FILE) };
    await editor.change(node, `${node.name}.json`, jsonText(configuration));
  }

  terminal.success(`added the key ${key!.id}, which encrypts the archive once the nodes are installed`);
  warnOfArchiveKey(context, place.directory);
  suggestInstalling(context, place.directory, cluster, cluster.nodes.toReversed());
  if (newlyKeyed.length > 0) {
    terminal.note(
      '\nThe first key needs a restart. Restart one node at a time, each when the cluster is ready again:',
    );
    for (const { name, host } of newlyKeyed.toReversed()) {
      terminal.write(
        `${commandLine(['ssh', `root@${host}`, 'systemctl', 'restart', `shiplog@${name}`], {})}\n`,
      );
    }
  }
  terminal.note(
    `\nWhen status says that the archive no longer needs the rest of the key file:\n  ${initCommand(place.directory, 'retire-archive-keys')}`,
  );
}

export async function retireArchiveKeys(
  context: CommandContext,
  place: FolderPlace,
  isForced: boolean,
): Promise<void> {
  const { terminal, environment } = context;
  const cluster = await readDescription(environment.disk, place.directory);
  const editor = new FolderEditor(environment, place);
  await checkNoKeyIsLost(editor, cluster.nodes);
  const text = await editor.read('shared', FILE);
  if (text === '') {
    throw new ShiplogError('bad-config', 'this archive has no key: add one with `init add-archive-key`');
  }
  const { keys, readsPlain } = parseArchiveKeys(editor.path('shared', FILE), text);
  // An interrupted call has changed the shared copy, but not all others.
  const copies = await Promise.all(cluster.nodes.map(({ name }) => editor.read(name, FILE)));
  if (keys.length === 1 && !readsPlain && copies.every((copy) => copy === text)) {
    return terminal.success('there is nothing to retire');
  }
  await editor.checkComplete(cluster.nodes);
  if (!isForced) refuseIfNeeded(await askPrimary(context, editor, cluster), keys[0]!.id);
  const newest = linesOfKeyFile(text).find((line) => line !== '' && line !== PLAIN)!;
  await writeKeys(editor, cluster, `${newest}\n`);

  terminal.success(`the nodes keep only the key ${keys[0]!.id} once they are installed`);
  suggestInstalling(context, place.directory, cluster, cluster.nodes);
}

/** The folder's own copy comes first, so that no node can get a key that the operator lacks. */
async function writeKeys(editor: FolderEditor, { nodes }: ClusterDescription, text: string): Promise<void> {
  await editor.keepDroppedArchiveKeys(text);
  await editor.write(join('shared', FILE), text);
  for (const node of nodes) await editor.change(node, FILE, text);
}

async function askPrimary(
  context: CommandContext,
  editor: FolderEditor,
  { nodes }: ClusterDescription,
): Promise<EncryptionStatus | undefined> {
  context.useTls({ ...context.tls(), serverCas: await editor.read('ca.pem') });
  const tokens = (await TokenSet.open(editor, 'shared', nodes)).tokens.filter(
    ({ scope }) => scope === 'admin',
  );
  const answers = await Promise.allSettled(
    nodes.map((node) => tokenClient(context.environment, urlOfMachine(node), tokens).status()),
  );
  const primary = answers
    .flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []))
    .find(takesWrites);
  if (primary !== undefined) return primary.archive?.encryption;
  throw new ShiplogError(
    'no-primary',
    'nothing is retired, because no primary answers: try again, or pass --force',
  );
}

function refuseIfNeeded(encryption: EncryptionStatus | undefined, keyId: string): void {
  if (encryption?.keyId !== keyId) {
    throw new ShiplogError(
      'bad-config',
      `nothing is retired: the primary does not use the key ${keyId} yet, so install the nodes first`,
    );
  }
  const neededIds = encryption.oldKeys.filter(({ isNeeded }) => isNeeded).map(({ id }) => id);
  if (neededIds.length === 0) return;
  throw new ShiplogError(
    'not-ready',
    `nothing is retired: the archive still needs ${neededIds.join(' and ')}, so try again later`,
  );
}
