import { type ClusterDescription, membersOf } from './cluster-description.ts';
import type { FolderEditor } from './folder-editor.ts';
import { type Machine, urlOfMachine } from './machine.ts';
import { jsonText } from './private-files.ts';

/**
 * Gives the nodes that stay their new `peers`, and returns those nodes.
 *
 * Once the cluster is known to exist, it also takes away each option by which they could create another. No node
 * inherits `firstPrimary`: with its disk unmounted, and only new machines or none as its peers, it would start an
 * empty cluster. `peers` is never empty, because that has the same effect.
 *
 * Before that, a node works with its old `peers` too. So a node whose folder is gone is left out.
 */
export async function rewritePeers(
  editor: FolderEditor,
  before: ClusterDescription,
  cluster: ClusterDescription,
): Promise<readonly Machine[]> {
  const isFounded = cluster.isFounded === true;
  const staying = before.nodes.filter((node) => cluster.nodes.includes(node));
  const goneUrls = new Set<unknown>(before.nodes.filter((node) => !staying.includes(node)).map(urlOfMachine));
  if (isFounded) await editor.checkComplete(staying);
  const configurations = new Map<Machine, Readonly<Record<string, unknown>>>();
  for (const node of staying) {
    if (await editor.hasConfiguration(node)) configurations.set(node, await editor.readConfiguration(node));
  }
  for (const [node, stored] of configurations) {
    const { peers, follow } = stored;
    const keptPeers = [peers ?? []].flat().filter((url) => !goneUrls.has(url));
    const isAlone = peers === undefined && follow === undefined;
    const configuration = {
      ...stored,
      peers: [...new Set([...keptPeers, ...membersOf(cluster).map(urlOfMachine)])],
      follow: goneUrls.has(follow) || follow === urlOfMachine(node) ? undefined : follow,
      ...(isFounded
        ? { firstPrimary: undefined, newCluster: undefined, restore: undefined }
        : // With peers, a single node that is not installed yet needs this option to create the cluster.
          isAlone && { firstPrimary: urlOfMachine(cluster.nodes[0]!) }),
    };
    await editor.change(node, `${node.name}.json`, jsonText(configuration));
  }
  return [...configurations.keys()];
}
