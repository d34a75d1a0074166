import { COMMANDS } from '../base/installation.ts';

/**
 * The advice that every message about damaged data includes.
 *
 * It says to promote a replica first, and that order matters. If a primary were just wiped and restarted, it
 * would create a second cluster and accept writes there.
 */
export const DAMAGE_REMEDY =
  `where this is the primary, promote a replica first (${COMMANDS.promote} URL); ` +
  `then empty the data directory, and start the node with \`follow\` to let it reseed; ` +
  'where no other node has the data, restore this node from a snapshot';
