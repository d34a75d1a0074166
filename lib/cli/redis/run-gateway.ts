/** Runs the process of `shiplog redis`: it starts a gateway as the flags say, and follows files and signals. */
import type { ReadFrom } from '../../client/index.ts';
import { msOf } from '../../client/time/duration.ts';
import { printable } from '../../env/observe/printable.ts';
import { ReloadResult } from '../../daemon/process/reload-result.ts';
import { DEFAULT_URL, urlsIn } from '../arguments/common-options.ts';
import type { CommandContext } from '../command-context.ts';
import { type GatewayFileNames, GatewayFiles } from './gateway-files.ts';
import { GatewayServer, type GatewayServerOptions } from '../../redis/server/gateway-server.ts';
import { inheritedSockets } from '../../redis/server/listen-address.ts';

export interface GatewayFlags {
  readonly url?: string;
  readonly urlFile?: string;
  readonly tokenFile?: string;
  readonly caFile?: string;
  readonly host: string;
  /** Without `--host`, the gateway listens on both addresses of `localhost`. */
  readonly isHostGiven: boolean;
  readonly port: number;
  readonly reusePort?: boolean;
  readonly socket?: string;
  readonly socketMode?: number;
  readonly socketGroup?: string;
  readonly passwordFile?: string;
  /** `--no-password` makes this false. */
  readonly password: boolean;
  readonly certFile?: string;
  readonly keyFile?: string;
  readonly prefix: string;
  readonly timeout: string;
  readonly memory: number;
  readonly nearCache: boolean;
  readonly readFrom: ReadFrom;
  readonly forWorkers?: boolean;
  readonly collectionSize?: number;
  readonly pageSize?: number;
  readonly pageCacheSize?: number;
  readonly scriptBatchKeys?: number;
  readonly metricsHost?: string;
  readonly metricsPort?: number;
}

export async function runGateway(context: CommandContext, flags: GatewayFlags): Promise<void> {
  const { environment, terminal } = context;
  const { metricsHost = flags.host, metricsPort, reusePort } = flags;
  const addresses = addressesOf(context, flags);
  const readFiles = (): GatewayFiles =>
    new GatewayFiles(fileNamesOf(context, flags), urlsIn(flags.url ?? DEFAULT_URL));
  const files = readFiles();
  const reloadResult = new ReloadResult({
    disk: environment.disk,
    variables: context.variables,
    files: files.paths,
    check: readFiles,
    onFailure: (message) => terminal.fail(message),
  });
  const signals = context.takeNodeSignals(() => void reloadResult.reportAfter(files.reload()));
  const server = await GatewayServer.start(context, {
    settings: files.settings,
    addresses,
    trustsLocalUsers: !flags.password || context.variables['SHIPLOG_NO_PASSWORD'] === 'true',
    metricsAddress:
      metricsPort === undefined ? undefined : { host: metricsHost, port: metricsPort, reusePort },
    prefix: flags.prefix,
    timeoutMs: msOf(flags.timeout),
    memoryBytesMax: flags.memory,
    hasNearCache: flags.nearCache,
    readFrom: flags.readFrom,
    hasOnlyWorkers: flags.forWorkers,
    collectionBytesMax: flags.collectionSize,
    leafBytes: flags.pageSize,
    pageCacheBytes: flags.pageCacheSize,
    scriptBatchKeys: flags.scriptBatchKeys,
  });
  files.watch(environment, {
    onChange: (settings, source) => {
      server.reconfigure(settings);
      terminal.note(`reloaded ${printable(source)}`);
    },
    warn: (message) => terminal.warn(message),
  });
  terminal.prose(`the gateway listens at ${server.url}\n`);

  const cause = await Promise.race([signals.stop, signals.killed]);
  void signals.stopNow.then((signal) => {
    terminal.fail(`ended at once by a second ${signal}`);
    return context.exitNow('failed');
  });
  await files.close();
  await server.close();
  if (cause instanceof Error) throw cause;
}

function addressesOf(context: CommandContext, flags: GatewayFlags): GatewayServerOptions['addresses'] {
  const { host, port, reusePort, socket, socketMode, socketGroup } = flags;
  const inherited = inheritedSockets(context.variables, context.pid);
  if (inherited.length > 0) return inherited;
  if (socket !== undefined) return [{ path: socket, mode: socketMode, group: socketGroup }];
  if (!flags.isHostGiven || host === 'localhost') return [{ localhostPort: port, reusePort }];
  return [{ host, port, reusePort }];
}

function fileNamesOf({ variables }: CommandContext, flags: GatewayFlags): GatewayFileNames {
  const { urlFile, passwordFile, certFile, keyFile } = flags;
  const tokenFile = (flags.tokenFile ?? variables['SHIPLOG_TOKEN_FILE']) || undefined;
  const caFile = flags.caFile ?? (variables['SHIPLOG_CA_FILE'] || undefined);
  return { urlFile, tokenFile, passwordFile, tls: { certFile, keyFile, caFile, clientCaFile: undefined } };
}
