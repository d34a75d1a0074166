/** A checkout runs its .ts files, an installed package what was compiled from them. */
export const IS_CHECKOUT = import.meta.filename.endsWith('.ts');

/**
 * What people type, for messages that tell them to: `npm start` and `bin/promote` are there in a checkout
 * only.
 */
export const COMMANDS = IS_CHECKOUT
  ? {
      promote: 'bin/promote',
      startCluster: 'npm start',
      startClusterWith: 'npm start --',
      install: 'run npm ci',
    }
  : {
      promote: 'shiplog promote',
      startCluster: 'shiplog cluster',
      startClusterWith: 'shiplog cluster',
      install: 'install shiplog again',
    };
