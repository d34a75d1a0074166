/** `shiplog init remove` takes nodes out of a cluster's folder, and says how the running cluster lets them go. */
import { ShiplogError } from '../../base/errors.ts';
import { commandLine } from '../../env/observe/command-line.ts';
import { checkNoKeyIsLost } from '../../tools/installer/archive-key-copies.ts';
import type { CommandContext } from '../command-context.ts';
import {
  type ClusterDescription,
  machinesOf,
  membersOf,
  readDescription,
} from '../../tools/installer/cluster-description.ts';
import { FolderEditor, type FolderPlace } from '../../tools/installer/folder-editor.ts';
import { allowsSameNetworks } from '../../tools/installer/allowed-networks.ts';
import { type Machine, machineNamed, urlOfMachine } from '../../tools/installer/machine.ts';
import { adminCommand, suggestInstalling } from './next-commands.ts';
import { rewritePeers } from '../../tools/installer/rewrite-peers.ts';

export async function removeMachines(
  context: CommandContext,
  place: FolderPlace,
  names: readonly string[],
): Promise<void> {
  const { terminal, environment } = context;
  const before = await readDescription(environment.disk, place.directory);
  const removed = [...new Set(names.map((name) => machineNamed(machinesOf(before), name)))];
  const cluster = without(before, removed);
  const editor = new FolderEditor(environment, place);
  await checkNoKeyIsLost(editor, before.nodes);
  await rewritePeers(editor, before, cluster);
  for (const { name } of removed) await editor.remove(name);
  await editor.listMachines(cluster);

  for (const { name } of removed) terminal.success(`removed ${name} from ${place.directory}`);
  terminal.note('From now on, a node without data only joins this cluster, and never creates one.');
  if (membersOf(cluster).length === 1) terminal.warn('One node is left. Give it a replica with `init add`.');
  suggestForgetting(context, place.directory, cluster, removed);
  const changed = allowsSameNetworks(before, cluster) ? cluster.nodes : machinesOf(cluster);
  suggestInstalling(context, place.directory, cluster, changed);
  terminal.note(
    `\nGive applications the new ${editor.path('client')}. ` +
      'If others can get at a removed disk, replace all tokens with `init rotate-token`, and the keys of your stores.',
  );
}

function without(cluster: ClusterDescription, removed: readonly Machine[]): ClusterDescription {
  if (removed.some((machine) => machine === cluster.witness)) {
    throw new ShiplogError(
      'bad-flag',
      'the nodes need the witness as their arbiter: to replace its machine, install its folder on another with the same address',
    );
  }
  const nodes = cluster.nodes.filter((node) => !removed.includes(node));
  if (membersOf({ nodes }).length === 0) {
    throw new ShiplogError(
      'bad-flag',
      'no node would be left: first add one with `init add`, or use `init restore` if all are lost',
    );
  }
  const networks = cluster.networks.filter((network) => !removed.some(({ host }) => host === network));
  return { ...cluster, nodes, networks, isFounded: true };
}

function suggestForgetting(
  { terminal }: CommandContext,
  directory: string,
  cluster: ClusterDescription,
  removed: readonly Machine[],
): void {
  const url = urlOfMachine(cluster.nodes[0]!);
  if (cluster.arbiter === undefined) {
    terminal.note('\nIf you have removed the primary, promote another node:');
    terminal.write(`${adminCommand(directory, ['promote', url])}\n`);
  }
  for (const { name, host, isReadReplica } of removed) {
    const disable = commandLine(['systemctl', 'disable', '--now', `shiplog@${name}`], {});
    if (isReadReplica === true) {
      terminal.note(`\nIf ${host} still runs or comes back, run \`${disable}\` there.`);
      continue;
    }
    terminal.note(
      `\nIf ${host} still runs or comes back, run \`${disable}\` there. Let the cluster forget it:`,
    );
    terminal.write(`${adminCommand(directory, ['forget', name, '--url', url])}\n`);
  }
}
