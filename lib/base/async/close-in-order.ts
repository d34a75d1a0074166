/**
 * Runs shutdown steps in order. If a step fails, the later steps still run. For example, a broken disk must
 * not keep other resources from being closed.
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
