import { COMMANDS } from '../base/installation.ts';

/**
 * The advice in every message about damaged data. Promoting a replica must come first. A primary that is just
 * wiped and restarted would create a second cluster, and accept writes there.
 */
export const DAMAGE_REMEDY =
  `where this is the primary, promote a replica first (${COMMANDS.promote} URL); ` +
  `then empty the data directory, and start the node with \`follow\` to let it reseed; ` +
  'where no other node has the data, restore this node from a snapshot';
