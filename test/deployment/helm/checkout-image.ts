/** The program under test, in place of the image that config/docker/Dockerfile builds. */
import { join } from 'node:path';
import { PROGRAM_DIRECTORY } from '../../support/program.ts';
import type { Image } from './cluster/pod-worker.ts';

const CHECKOUT = join(import.meta.dirname, '../../..');
/** These are mounted one by one, because the directory above them may be closed to the container's user. */
const ENTRIES = ['bin', 'docs', 'lib', 'node_modules', 'package.json'];

/** A bundle of the program has links into the checkout, so a container needs both at their own paths. */
const paths = new Set(
  [CHECKOUT, PROGRAM_DIRECTORY].flatMap((directory) => ENTRIES.map((entry) => join(directory, entry))),
);

export const CHECKOUT_IMAGE: Image = {
  entryPoint: ['shiplog'],
  variables: { PATH: `${PROGRAM_DIRECTORY}/bin:/usr/bin:/bin` },
  mounts: [...paths].map((path) => ({ source: path, target: path, isReadOnly: true })),
};
