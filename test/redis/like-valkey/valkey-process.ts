import { GATEWAY_LIMITS } from '../../../lib/redis/gateway/limits.ts';
import { freePort } from '../../support/free-port.ts';
import { ServerProcess } from '../../support/server-process.ts';

export interface ValkeyProcess extends AsyncDisposable {
  readonly port: number;
}

/** Starts a Valkey that writes no files, and has as many databases as a gateway. */
export async function spawnValkey(directory: string): Promise<ValkeyProcess> {
  const port = await freePort();
  const settings = {
    bind: '127.0.0.1',
    port,
    dir: directory,
    databases: GATEWAY_LIMITS.databaseCount,
    save: '',
    // Valkey notices the timeout of a blocked command only this often in a second.
    hz: 500,
  };
  const server = await ServerProcess.start({
    command: [
      'valkey-server',
      ...Object.entries(settings).flatMap(([name, value]) => [`--${name}`, `${value}`]),
    ],
    isReady: (output) => output.includes('Ready to accept'),
  });
  return { port, [Symbol.asyncDispose]: () => server.kill() };
}
