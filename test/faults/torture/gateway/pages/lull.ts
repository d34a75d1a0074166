/** Holds back new undos. The sweeper gives up its pass for each undo, so it gets nowhere while they never stop. */
export class Lull {
  #end: Promise<unknown> = Promise.resolve();
  #isOn = false;

  get isOn(): boolean {
    return this.#isOn;
  }

  /** Resolves when an undo may begin. */
  async untilOver(): Promise<void> {
    await this.#end;
  }

  async during(work: () => Promise<unknown>): Promise<void> {
    this.#isOn = true;
    const working = work().finally(() => (this.#isOn = false));
    // Only the caller hears of a failure.
    this.#end = working.catch(() => {});
    await working;
  }
}
