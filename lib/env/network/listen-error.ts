import { ShiplogError } from '../../base/errors.ts';

/** Converts a server's `listen` error into a message that says what to do. */
export function listenError(error: NodeJS.ErrnoException, host: string, port: number): ShiplogError {
  switch (error.code) {
    case 'EADDRINUSE':
      return portInUse(host, port);
    case 'EACCES':
      return new ShiplogError(
        'bad-config',
        `no permission to listen on port ${port} of ${host}: choose one above 1023`,
        { cause: error },
      );
    default:
      return new ShiplogError(
        'no-such-address',
        `can't listen on ${host}: ${error.message}; ` +
          'expected an address of this machine (ip addr lists them), or a name of one',
        { cause: error },
      );
  }
}

export function portInUse(host: string, port: number): ShiplogError {
  return new ShiplogError(
    'port-in-use',
    `port ${port} of ${host} is taken by another process: stop that one, or choose another port`,
  );
}
