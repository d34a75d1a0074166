/** Checks that no certificate ends soon which this node presents, or by which it trusts others. */
import { X509Certificate } from 'node:crypto';
import type { TlsCredentials } from '../env/network/tls-credentials.ts';
import type { Clock } from '../env/time/clock.ts';
import { type Check, type CheckSource, triedCheck } from '../protocol/check-document.ts';
import { type TlsFiles, certificatesIn, expiryOf } from '../config/tls-files.ts';

const NAME = 'certificates';

interface Ending {
  readonly what: string;
  readonly endMs: number;
}

export class CertificateCheck implements CheckSource {
  readonly #clock: Pick<Clock, 'wallMs'>;
  readonly #marginMs: number;
  readonly #sources: (() => readonly Ending[])[] = [];

  /** @param marginMs the check fails this long before a certificate ends. */
  constructor(clock: Pick<Clock, 'wallMs'>, marginMs: number) {
    this.#clock = clock;
    this.#marginMs = marginMs;
  }

  /** @param inUse returns the current content of the files, as a new object whenever it has changed. */
  watch(files: TlsFiles, inUse: () => TlsCredentials): void {
    let parsed: { readonly credentials: TlsCredentials; readonly endings: readonly Ending[] } | undefined;
    this.#sources.push(() => {
      const credentials = inUse();
      if (parsed?.credentials !== credentials) {
        parsed = { credentials, endings: endingsOf(files, credentials) };
      }
      return parsed.endings;
    });
  }

  checks(): readonly Check[] {
    const [first] = this.#sources
      .flatMap((source) => source())
      .toSorted((one, other) => one.endMs - other.endMs);
    if (first === undefined) return [];
    const leftMs = first.endMs - this.#clock.wallMs();
    if (leftMs > this.#marginMs) return [triedCheck(NAME, undefined)];
    const cause = `${first.what} ${leftMs > 0 ? 'ends' : 'has ended'} at ${new Date(first.endMs).toISOString()}`;
    return [triedCheck(NAME, { cause, remedy: 'renew the certificate, and replace that file' })];
  }
}

function endingsOf(files: TlsFiles, { identity, serverCas, clientCas }: TlsCredentials): readonly Ending[] {
  const chain = parseAll(identity?.certificates ?? '');
  const ofCa = (file: string | undefined, text: string | undefined): Ending | undefined =>
    text === undefined
      ? undefined
      : { what: `the CA certificate in ${file}`, endMs: endOfTrust(parseAll(text), chain) };
  return [
    identity && { what: `the certificate in ${files.certFile}`, endMs: expiryOf(identity).getTime() },
    ofCa(files.caFile, serverCas),
    ofCa(files.clientCaFile, clientCas),
  ].filter((ending) => ending !== undefined);
}

/**
 * A file of CAs may hold some that are no longer in use. So the issuer of this node's own chain decides, or
 * else the CA that lasts longest.
 */
function endOfTrust(cas: readonly X509Certificate[], chain: readonly X509Certificate[]): number {
  const issuers = cas.filter((ca) => chain.some((own) => own.checkIssued(ca) && own.verify(ca.publicKey)));
  return Math.max(...(issuers.length > 0 ? issuers : cas).map((ca) => ca.validToDate.getTime()));
}

function parseAll(text: string): readonly X509Certificate[] {
  return certificatesIn(text).map((certificate) => new X509Certificate(certificate));
}
