/** Runs pieces of work one after the other. */
export class Turns {
  #last: Promise<unknown> = Promise.resolve();

  take<Result>(work: () => Promise<Result>): Promise<Result> {
    const working = this.#last.then(work);
    // Only the caller hears of a failure.
    this.#last = working.catch(() => {});
    return working;
  }
}
