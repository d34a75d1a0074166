/**
 * The program that runs a test store's node, as a child of the test process. Its only argument is a JSON
 * object with the node's options.
 *
 * This program creates the temporary data directory and removes it again. It ends when its standard input
 * closes. The kernel closes that pipe when the test process dies, so even SIGKILL leaves nothing behind.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isShiplogError, messageOf } from '../base/errors.ts';
import { SILENT_LOGGER } from '../env/observe/logger.ts';
import { checkRuntime } from '../embedded/runtime-check.ts';
import type { NodeReport } from './node-report.ts';
import { embeddedConfig } from '../embedded/embedded-config.ts';

/** The process exits this long after a request to stop, even if the node has not stopped cleanly. */
const STOP_TIMEOUT_MS = 2_000;

const stopRequest = new Promise<undefined>((resolve) => {
  const stop = (): void => {
    setTimeout(() => process.exit(), STOP_TIMEOUT_MS);
    resolve(undefined);
  };
  process.stdin.on('close', stop).on('error', stop).resume();
  // Writing to standard output fails if the test process has died.
  process.stdout.on('error', stop);
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, stop);
});

try {
  await serveUntilStopped(process.argv[2]!);
} catch (error) {
  report({
    kind: 'failed',
    code: isShiplogError(error) ? error.code : 'internal',
    message: messageOf(error),
  });
}
process.stdout.write('', () => process.exit());

async function serveUntilStopped(options: string): Promise<void> {
  checkRuntime('run the tests with a newer one, or pass its path as the option execPath');
  const { startEmbeddedNode } = await import('../embedded/embedded-node.ts');
  const flags = { port: 0, dataDir: createDirectory() };
  // The options are read like a configuration file, so that errors name them in camel case and not as flags.
  const config = embeddedConfig({ flags, file: 'options' }, options);
  const node = await startEmbeddedNode(config, config.name ?? 'test', SILENT_LOGGER);
  report({ kind: 'listening', url: node.url });
  const failure = await Promise.race([stopRequest, node.failed]);
  if (failure !== undefined) throw failure;
  await node.close();
}

/** Creates a temporary directory that is removed when this process exits. */
function createDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'shiplog-test-'));
  process.on('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
  report({ kind: 'created', directory });
  return directory;
}

function report(message: NodeReport): void {
  process.stdout.write(`${JSON.stringify(message)}\n`);
}
