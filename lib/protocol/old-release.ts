/** The oldest release that runs beside this one. */
export const OLDEST_PEER_VERSION = '2.0.0';

/**
 * Returns the message that refuses a node or a gateway of an earlier release.
 * @param who names it, as in `the node db2`.
 */
export function oldReleaseMessage(who: string): string {
  return (
    `${who} runs a release before ${OLDEST_PEER_VERSION}, which can't run beside this one: ` +
    `upgrade to ${OLDEST_PEER_VERSION} first, or stop all nodes and start the new release on their data`
  );
}
