import type { Command } from 'commander';
import { readKeyFile } from '../../archive/encryption/key-file.ts';
import { ShiplogError } from '../../base/errors.ts';
import { SECRET_FOR_PATH, mayBeSecret } from '../../base/secret-path.ts';
import { openConfiguredArbiter } from '../../daemon/arbiter/configured-arbiter.ts';
import { readConfigFile } from '../../config/config-file.ts';
import { IGNORED_VARIABLES_MESSAGE, loadConfig } from '../../config/load.ts';
import { OPTION_NAMES, isLive, urlOf } from '../../config/schema.ts';
import { expiryOf, isForUrl, namesInCertificate, readTls } from '../../config/tls-files.ts';
import { EXPIRY_NOTICE_DAYS, daysUntil } from '../../config/tls-reloader.ts';
import { countScopes, describeScopes, parseTokens, tokenWarnings } from '../../config/token-file.ts';
import { refusalOf } from '../../config/handshake-probe.ts';
import type { TlsCredentials, TlsIdentity } from '../../env/network/tls-credentials.ts';
import { CertificateGuard } from '../../http/access/certificate-guard.ts';
import type { AccessToken } from '../../protocol/access-token.ts';
import type { CommandContext } from '../command-context.ts';
import { JSON_OPTION } from '../arguments/common-options.ts';
import { addConfigFlags, configInput, shownValue } from '../arguments/config-flags.ts';

export function addConfigCommand(program: Command, context: CommandContext): void {
  const config = program
    .command('config')
    .summary("check a node's configuration")
    .description("Checks a node's configuration without starting the node.");
  const check = config
    .command('check')
    .summary('validate a configuration, and print the value of each option')
    .description(
      'Reads the configuration file, environment variables and flags as `shiplog serve` does. ' +
        'Prints the value of each option, and where that value came from.',
    )
    .argument('[file]', 'JSON file with the options of the node')
    .option(...JSON_OPTION);
  addConfigFlags(check)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog config check /etc/shiplog/primary.json
  $ SHIPLOG_PORT=5000 shiplog config check --json

Exit code 78: the configuration is invalid, or other nodes would reject this node's certificate.`,
    )
    .action(async (file: string | undefined, options: Record<string, unknown>) => {
      const input = configInput(
        file === undefined ? options : { ...options, config: file },
        context.variables,
      );
      const { values, sources, ignoredVariables } = await loadConfig(context.environment.disk, input);
      const tokens =
        values.tokenFile === undefined ? undefined : await checkTokens(context, values.tokenFile);
      const tls = await readTls(context.environment.disk, values);
      // Opening the arbiter checks its credentials and certificates, and sends no request.
      const arbiter = await openConfiguredArbiter(values, context.environment, context.variables);
      await arbiter?.close();
      // A node starts without its archive's key, but archives nothing.
      if (values.archiveKeyFile !== undefined) {
        await readKeyFile(context.environment.disk, values.archiveKeyFile);
      }
      // The options below are printed, and the arbiter reads only the files that its kind uses.
      for (const path of [
        values.arbiterCredentialsFile,
        values.arbiterCaFile,
        values.arbiterCertFile,
        values.arbiterKeyFile,
      ]) {
        if (
          path !== undefined &&
          mayBeSecret(path) &&
          !(await context.environment.disk.exists(path).catch(() => false))
        ) {
          throw new ShiplogError('bad-config', SECRET_FOR_PATH);
        }
      }
      const { identity } = tls;
      const refusal =
        identity === undefined
          ? undefined
          : await certificateRefusal(context, identity, tls, values.advertise ?? urlOf(values));
      if (refusal !== undefined) context.exitWith('badConfig');
      if (options['json'] === true) {
        const shown = Object.fromEntries(
          OPTION_NAMES.map((name) => [name, { value: values[name] ?? null, source: sources[name] }]),
        );
        context.terminal.json({
          ...shown,
          tokenFile: { ...shown['tokenFile'], tokens: tokens === undefined ? null : countScopes(tokens) },
          certFile: {
            ...shown['certFile'],
            until: identity === undefined ? null : expiryOf(identity),
            refusal: refusal ?? null,
          },
        });
        return;
      }
      context.terminal.table(
        ['option', 'value', 'from', 'changes take'],
        OPTION_NAMES.map((name) => [
          name,
          shownValue(name, values[name]),
          sources[name],
          isLive(name) ? 'effect at once' : 'a restart',
        ]),
        ['changes take'],
      );
      if (ignoredVariables.length > 0) {
        context.terminal.note(`${IGNORED_VARIABLES_MESSAGE}: ${ignoredVariables.join(', ')}`);
      }
      context.terminal.note(
        tokens === undefined
          ? 'Access tokens: none is asked for'
          : `Access tokens: ${describeScopes(tokens)}; changes of their file take effect at once`,
      );
      if (identity === undefined) context.terminal.note('Certificate: none, the node speaks HTTP');
      else describeCertificate(context, identity);
      if (refusal === undefined) context.terminal.success(`${input.file ?? 'the configuration'} is right`);
      else context.terminal.fail(refusal);
    });
}

/** Reads a token file, and warns of its likely mistakes. */
async function checkTokens(
  { environment, terminal }: CommandContext,
  file: string,
): Promise<readonly AccessToken[]> {
  const text = await readConfigFile(environment.disk, file);
  const tokens = parseTokens(file, text);
  for (const warning of tokenWarnings(file, text)) terminal.warn(warning);
  return tokens;
}

/** Returns why other nodes would refuse this node's certificate, or undefined if they would accept it. */
async function certificateRefusal(
  { environment: { clock } }: CommandContext,
  identity: TlsIdentity,
  cas: TlsCredentials,
  url: string,
): Promise<string | undefined> {
  if (!isForUrl(identity, url)) {
    return `the certificate is not for ${url}, under which others reach this node: they will refuse it`;
  }
  const guard = new CertificateGuard(clock);
  const reason = await refusalOf({
    identity,
    cas,
    url,
    allowsNode: (client) => guard.allows(client, 'replication') && guard.allows(client, 'client-write'),
  });
  return reason === undefined ? undefined : `other nodes will refuse the certificate: ${reason}`;
}

function describeCertificate({ terminal, environment }: CommandContext, identity: TlsIdentity): void {
  const expiry = expiryOf(identity);
  const daysLeft = daysUntil(expiry, environment.clock);
  terminal.note(`Certificate: for ${namesInCertificate(identity)}; changes of its files take effect at once`);
  const until = `until ${expiry.toISOString()}`;
  if (daysLeft < 0) terminal.warn(`the certificate was valid ${until}`);
  else if (daysLeft < EXPIRY_NOTICE_DAYS) {
    terminal.warn(`the certificate is valid ${until}, for ${daysLeft} more days`);
  } else {
    terminal.note(`It is valid ${until}`);
  }
}
