/**
 * Signs a certificate with any key that an operator's own CA may have. The library would sign through WebCrypto,
 * which takes neither RSA-PSS keys nor most curves, so node:crypto makes the signature.
 */
import { type AsymmetricKeyDetails, type KeyObject, createHash, createPrivateKey, sign } from 'node:crypto';
import type * as X509 from '@peculiar/x509';

export type CertificateFields = Omit<X509.X509CertificateCreateWithKeyParams, 'signingKey'>;

interface SignatureAlgorithm {
  /** The library's name for the algorithm. */
  readonly name: string;
  /** Absent if the algorithm does its own hashing. */
  readonly hash?: string;
  readonly namedCurve?: string | undefined;
  readonly saltLength?: number;
  /** In DER, for an algorithm that is named by its OID. */
  readonly parameters?: ArrayBuffer;
}

const RSA_PSS_OID = '1.2.840.113549.1.1.10';

export async function loadX509(): Promise<typeof X509> {
  // The library needs this polyfill while it loads.
  await import('reflect-metadata');
  return import('@peculiar/x509');
}

/** Returns the certificate in PEM. */
export async function signCertificate(fields: CertificateFields, privateKey: string): Promise<string> {
  const x509 = await loadX509();
  const key = createPrivateKey(privateKey);
  const algorithm = algorithmOf(x509, key);
  const { hash, saltLength, namedCurve } = algorithm;
  const subtle = {
    sign(_algorithm: unknown, _key: unknown, data: ArrayBuffer): Uint8Array {
      const signature = sign(hash, new Uint8Array(data), { key, saltLength, dsaEncoding: 'ieee-p1363' });
      // The library splits an ECDSA signature into its two numbers, and knows their size only for a few curves.
      if (namedCurve !== undefined) {
        x509.AsnEcSignatureFormatter.namedCurveSize.set(namedCurve, signature.length / 2);
      }
      return signature;
    },
  };
  const certificate = await x509.X509CertificateGenerator.create(
    { ...fields, signingKey: { algorithm } },
    { subtle },
  );
  return `${certificate.toString('pem')}\n`;
}

function algorithmOf(x509: typeof X509, key: KeyObject): SignatureAlgorithm {
  const { asymmetricKeyType: type, asymmetricKeyDetails: details = {} } = key;
  switch (type) {
    case 'rsa':
      return { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' };
    case 'rsa-pss':
      return pssAlgorithmOf(x509, details);
    case 'ec':
      return { name: 'ECDSA', hash: 'SHA-256', namedCurve: details.namedCurve };
    case 'ed448':
      return { name: 'EdDSA', namedCurve: type };
    default:
      return { name: String(type) };
  }
}

/** An RSA-PSS key may prescribe a hash, another hash for its mask, and a shortest salt. */
function pssAlgorithmOf(x509: typeof X509, details: AsymmetricKeyDetails): SignatureAlgorithm {
  const { hashAlgorithm = 'sha256', mgf1HashAlgorithm = hashAlgorithm } = details;
  const hash = hashAlgorithm.replace('sha', 'SHA-');
  // Most verifiers want a salt as long as the hash.
  const saltLength = Math.max(createHash(hash).digest().length, details.saltLength ?? 0);
  const parameters = x509.RsaAlgorithm.createPssParams(hash, saltLength)!;
  const ofMask = x509.RsaAlgorithm.createPssParams(mgf1HashAlgorithm.replace('sha', 'SHA-'), saltLength)!;
  parameters.maskGenAlgorithm = ofMask.maskGenAlgorithm;
  class Encoded extends x509.AsnData<typeof parameters> {
    protected onInit(): void {}
  }
  return { name: RSA_PSS_OID, hash, saltLength, parameters: new Encoded(parameters).rawData };
}
