import { COMMANDS } from '../base/installation.ts';

export const RESCUE_ADVICE = 'save what is still readable with shiplog export FILE --data-dir DIRECTORY';

/**
 * Every message about damaged data includes this advice. The promotion must come first, because a primary
 * that is just wiped and restarted would create a second cluster.
 */
export const DAMAGE_REMEDY =
  `where this is the primary, promote a replica first (${COMMANDS.promote} URL); ` +
  `then empty the data directory, and start the node with \`follow\` to let it reseed; ` +
  'where no other node has the data, restore this node from a snapshot, ' +
  `or ${RESCUE_ADVICE}`;
