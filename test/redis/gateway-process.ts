import { execFile, execFileSync } from 'node:child_process';
import { realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { freePort } from '../support/free-port.ts';
import { ServerProcess } from '../support/server-process.ts';
import { LAUNCHER } from '../support/program.ts';

export interface GatewayProcess extends AsyncDisposable {
  readonly port: number;
  readonly server: ServerProcess;
}

export async function spawnGateway(
  nodes: readonly { readonly url: string }[],
  ...flags: readonly string[]
): Promise<GatewayProcess> {
  const port = await freePort();
  const urls = nodes.map(({ url }) => url).join();
  return startGateway(port, [LAUNCHER, 'redis', '--port', String(port), '--url', urls, ...flags]);
}

/** Stops a gateway cleanly, and starts another at its port. */
export async function restartGateway({ port, server }: GatewayProcess): Promise<GatewayProcess> {
  await server.stop();
  return startGateway(port, server.child.spawnargs);
}

export async function startGateway(port: number, command: readonly string[]): Promise<GatewayProcess> {
  const server = await ServerProcess.start({ command, isReady: (output) => output.includes('listens at') });
  return { port, server, [Symbol.asyncDispose]: () => server.kill() };
}

export async function outputOf(program: string, ...args: readonly (string | number)[]): Promise<string> {
  const { stdout } = await promisify(execFile)(program, args.map(String), { cwd: import.meta.dirname });
  return stdout.trim();
}

/** Returns the Python that has Django, Celery, redis-py and pyrate-limiter. */
export function djangoPython(): string {
  const admin = execFileSync('sh', ['-c', 'command -v django-admin'], { encoding: 'utf8' }).trim();
  return join(dirname(realpathSync(admin)), 'python3');
}
