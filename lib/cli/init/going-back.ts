/** What `shiplog init upgrade` advises for a package of an earlier release. */
import { type ClusterDescription, machinesOf } from '../../tools/installer/cluster-description.ts';
import { isOlder } from '../../tools/installer/package-file.ts';
import type { CommandContext } from '../command-context.ts';
import { suggestInstalling } from './next-commands.ts';

/** No earlier release opens a table of the current format. */
const FIRST_RELEASE_OF_TABLE_FORMAT = '2.0.0';

export function suggestGoingBack(
  context: CommandContext,
  directory: string,
  cluster: ClusterDescription,
  version: string,
): void {
  const { terminal } = context;
  terminal.note(`Shiplog ${version} is an earlier release, so these are the steps for going back.`);
  terminal.note('First copy client/ to each gateway, and run install-gateway.sh --use-package there.');
  if (!isOlder(version, FIRST_RELEASE_OF_TABLE_FORMAT)) {
    terminal.note('Then install one machine after the other.');
    return suggestInstalling(context, directory, cluster, machinesOf(cluster).toReversed(), [
      '--use-package',
    ]);
  }
  // No commands to paste: which nodes have to give up their data depends on what each of them runs.
  const forget = cluster.arbiter === undefined ? '\n     shiplog forget NAME' : '';
  terminal.note(`
${version} can't open a table that a later release has migrated. \`shiplog status\` shows what each node runs.

While a node still runs ${version}:
  1. If the primary is a migrated node, promote a node of ${version}.
  2. Stop one migrated node, and move its data aside:
     systemctl stop shiplog@NAME && mv -T /var/lib/shiplog/NAME /var/lib/shiplog/NAME.migrated${forget}
  3. Copy its folder to its machine, run install.sh --use-package, and wait until the node is in step.
  4. Repeat steps 2 and 3 for each other migrated node.

After all nodes have migrated, ${version} needs a new cluster. Stop your applications, and fill that cluster from
the archive or from an export, as "Go back" in docs/operate/upgrade.md describes.`);
}
