/** Lets a test that repeats itself with many seeds or inputs do fewer rounds for each change than at night. */

/** `test/main.ts` sets this variable unless it runs the nightly suite or a named file. */
export const QUICK_VARIABLE = 'TEST_QUICK';

/** Returns `quick` in `npm test` and in CI. The nightly run and a run of named files get `full`. */
export function effort<Amount>({ quick, full }: { readonly quick: Amount; readonly full: Amount }): Amount {
  return process.env[QUICK_VARIABLE] === undefined ? full : quick;
}
