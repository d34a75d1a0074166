/**
 * Signs a certificate with any key that an operator's own CA may have. The library would sign through WebCrypto,
 * which takes neither RSA-PSS keys nor most curves, so node:crypto makes the signature.
 */
import { type KeyObject, X509Certificate, createPrivateKey, createPublicKey, sign } from 'node:crypto';
import type * as X509 from '@peculiar/x509';

export type CertificateFields = Omit<X509.X509CertificateCreateWithKeyParams, 'signingKey'>;

interface SignatureAlgorithm {
  /** The library's name for the algorithm. */
  readonly name: string;
  /** Absent if the algorithm does its own hashing. */
  readonly hash?: string;
  readonly namedCurve?: string | undefined;
  readonly saltLength?: number;
}

export async function loadX509(): Promise<typeof X509> {
  // The library needs this polyfill while it loads.
  await import('reflect-metadata');
  return import('@peculiar/x509');
}

/** Returns the certificate in PEM. */
export async function signCertificate(fields: CertificateFields, privateKey: string): Promise<string> {
  const x509 = await loadX509();
  const key = createPrivateKey(privateKey);
  const algorithm = algorithmOf(key);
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
    { ...fields, signingKey: { algorithm } as unknown as CryptoKey },
    { subtle } as unknown as Crypto,
  );
  const pem = `${certificate.toString('pem')}\n`;
  // The library can't describe every restriction of an RSA-PSS key, such as a second hash for its mask.
  if (new X509Certificate(pem).verify(createPublicKey(key))) return pem;
  throw new Error(`the parameters of its ${key.asymmetricKeyType} key are not supported`);
}

function algorithmOf({
  asymmetricKeyType: type,
  asymmetricKeyDetails: details = {},
}: KeyObject): SignatureAlgorithm {
  switch (type) {
    case 'rsa':
      return { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' };
    case 'rsa-pss': {
      // The key may prescribe a hash, and a shortest salt. Most verifiers want a salt as long as the hash.
      const bits = Number((details.hashAlgorithm ?? 'sha256').replace('sha', ''));
      return {
        name: 'RSA-PSS',
        hash: `SHA-${bits}`,
        saltLength: Math.max(bits / 8, details.saltLength ?? 0),
      };
    }
    case 'ec':
      return { name: 'ECDSA', hash: 'SHA-256', namedCurve: details.namedCurve };
    case 'ed448':
      return { name: 'EdDSA', namedCurve: type };
    default:
      return { name: String(type) };
  }
}
