import type { ClusterDescription } from './cluster-description.ts';
import type { FolderEditor } from './folder-editor.ts';
import { urlOfMachine } from './machine.ts';
import { jsonText } from './private-files.ts';

/**
 * Gives the nodes that stay in an existing cluster their new `peers`, and takes away each option by which they could
 * create another. No node inherits `firstPrimary`: with its disk unmounted, and only new machines or none as its
 * peers, it would start an empty cluster. `peers` is never empty, because that has the same effect.
 */
export async function rewritePeers(
  editor: FolderEditor,
  before: ClusterDescription,
  cluster: ClusterDescription,
): Promise<void> {
  const staying = before.nodes.filter((node) => cluster.nodes.includes(node));
  const goneUrls = new Set<unknown>(before.nodes.filter((node) => !staying.includes(node)).map(urlOfMachine));
  await editor.checkComplete(staying);
  const configurations = await Promise.all(staying.map((node) => editor.readConfiguration(node)));
  for (const [index, node] of staying.entries()) {
    const stored = configurations[index]!;
    const { peers, follow } = stored;
    const keptPeers = [peers ?? []].flat().filter((url) => !goneUrls.has(url));
    const configuration = {
      ...stored,
      peers: [...new Set([...keptPeers, ...cluster.nodes.map(urlOfMachine)])],
      follow: goneUrls.has(follow) || follow === urlOfMachine(node) ? undefined : follow,
      firstPrimary: undefined,
      newCluster: undefined,
      restore: undefined,
    };
    await editor.change(node, `${node.name}.json`, jsonText(configuration));
  }
}
