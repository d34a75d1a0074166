/** What tests start as `shiplog`. */
import { join } from 'node:path';

/** Names the directory of a bundle, where `test/main.ts` has made one (bundled-program.ts). */
export const PROGRAM_VARIABLE = 'TEST_PROGRAM';

export const IS_BUNDLED = process.env[PROGRAM_VARIABLE] !== undefined;

/** This checkout, unless there is a bundle of it. */
export const PROGRAM_DIRECTORY = process.env[PROGRAM_VARIABLE] ?? join(import.meta.dirname, '../..');

export const LAUNCHER = join(PROGRAM_DIRECTORY, 'bin/shiplog');
export const PROMOTE = join(PROGRAM_DIRECTORY, 'bin/promote');
