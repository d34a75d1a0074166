import { createRequire } from 'node:module';

/** Loads a package where it is first used, so that a start that never uses it does not pay for it. */
export const loadPackage: (name: string) => unknown = createRequire(import.meta.url);
