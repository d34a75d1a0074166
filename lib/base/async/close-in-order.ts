/**
 * Runs shutdown steps in order, and continues after a failure: a broken disk must not leave the rest open.
 * @throws the first error, after all steps have run.
 */
export async function closeInOrder(ends: readonly (() => unknown)[]): Promise<void> {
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
