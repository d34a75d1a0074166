/**
 * Ends one thing after the other, also where one of them can't be ended: on a broken disk that is no reason
 * to leave the others open.
 * @throws the first error, once all have had their turn.
 */
export async function endInTurn(ends: readonly (() => unknown)[]): Promise<void> {
  const failures: unknown[] = [];
  for (const end of ends) {
    try {
      await end();
    } catch (error) {
      failures.push(error);
    }
  }
  if (failures.length > 0) throw failures[0];
}
