/**
 * Returns the message that refuses a node or a gateway of a release before 1.2.0.
 * @param who names it, as in `the node db2`.
 */
export function oldReleaseMessage(who: string): string {
  return (
    `${who} runs a release before 1.2.0, which can't run beside this one: upgrade to 1.2 first, ` +
    'or stop all nodes and start the new release on their data'
  );
}
