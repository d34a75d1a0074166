/** True in a git checkout, which runs .ts files. An installed package runs compiled .js files. */
export const IS_CHECKOUT = import.meta.filename.endsWith('.ts');

/**
 * The commands that messages suggest to the user. They depend on how Shiplog was installed, because
 * `npm start` and `bin/promote` exist only in a git checkout.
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
