/** Starts a node inside a program. Unlike `shiplog serve`, it handles no signals and reloads no files. */
import { createRequire } from 'node:module';
import { isShiplogError } from '../base/errors.ts';
import type { Environment } from '../env/environment.ts';
import { NO_TLS } from '../env/network/tls-credentials.ts';
import type { Logger } from '../env/observe/logger.ts';
import { createRealEnvironment } from '../env/real-environment.ts';
import type { NodeApi } from '../node/node-api.ts';
import type { Config } from '../config/schema.ts';
import { readTls } from '../config/tls-files.ts';
import { readTokens } from '../config/token-file.ts';
import type { ServeInput } from '../daemon/served-node.ts';
import { startServedNode } from '../daemon/start-served-node.ts';

export interface EmbeddedNode {
  readonly node: NodeApi;
  readonly environment: Environment;
  /** The URL at which the node listens. */
  readonly url: string;
  /** Resolves with the error if the node fails and can't continue. */
  readonly failed: Promise<Error>;
  /** Stops the node cleanly and keeps its data. Repeated calls are harmless. */
  readonly close: () => Promise<void>;
}

const PORT_ATTEMPTS_MAX = 5;

/** Resolves when the node listens. A new replica has no data yet at that point. */
export async function startEmbeddedNode(config: Config, name: string, logger: Logger): Promise<EmbeddedNode> {
  const { version } = createRequire(import.meta.url)('../../package.json') as { readonly version: string };
  let tls = NO_TLS;
  const environment = createRealEnvironment({ tls: () => tls });
  const { disk, transport } = environment;
  try {
    tls = await readTls(disk, config);
    const tokens = config.tokenFile === undefined ? undefined : await readTokens(disk, config.tokenFile);
    const served = await startOnFreePort({
      config,
      tokens,
      tls,
      name,
      version,
      environment,
      logger,
      variables: process.env,
      // The replica stops with its program, and shares a thread with it. That makes it a poor primary.
      neverTakesOver: true,
    });
    let closing: Promise<void> | undefined;
    const stop = async (): Promise<void> => {
      try {
        await served.stop();
      } finally {
        await transport.close();
      }
    };
    const close = (): Promise<void> => (closing ??= stop());
    return { node: served.node, environment, url: served.url, failed: served.failed, close };
  } catch (error) {
    await transport.close();
    throw error;
  }
}

/**
 * Starts the node, and retries if a port that was chosen automatically is taken. A node picks a free port
 * before it opens its data, but binds the port only afterwards. Another process can take the port in between.
 */
async function startOnFreePort(input: ServeInput): ReturnType<typeof startServedNode> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await startServedNode(input);
    } catch (error) {
      const mayRetry = input.config.port === 0 && attempt < PORT_ATTEMPTS_MAX;
      if (!mayRetry || !isShiplogError(error, 'port-in-use')) throw error;
    }
  }
}
