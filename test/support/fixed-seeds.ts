/** Gives the property tests the same inputs in each CI run, so that a result depends on the commit alone. */
const SEED = 1;

if (process.env['CI']) {
  const { configureGlobal } = await import('fast-check');
  configureGlobal({ seed: SEED });
  process.env['FAST_PATH_SEED'] ??= String(SEED);
}
