import { COMMANDS } from '../base/installation.ts';

/**
 * What to do with a node whose data is damaged, for every message that says so. A primary that is emptied and
 * started as it was founds a second cluster, and takes writes there.
 */
export const DAMAGE_REMEDY =
  `where this is the primary, promote a replica first (${COMMANDS.promote} URL); ` +
  `then empty the data directory, and start the node with \`follow\` to let it reseed; ` +
  'where no other node has the data, restore this node from a snapshot';
