import { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import type { Environment } from '../../env/environment.ts';
import { BearerTransport } from '../../env/network/bearer-transport.ts';
import type { AccessToken } from '../../protocol/access-token.ts';

const TIMEOUT_MS = 5_000;

/** Returns a client that tries these tokens in turn, instead of the user's own. */
export function tokenClient(
  { transport, clock }: Environment,
  url: string,
  tokens: readonly AccessToken[],
): ShiplogClient {
  // The newest comes first, so that these calls do not keep an old token in use.
  const secrets = tokens.map(({ secret }) => secret).toReversed();
  return new ShiplogClient({
    transport: new BearerTransport(transport, () => secrets),
    clock,
    url,
    timeoutMs: TIMEOUT_MS,
  });
}
