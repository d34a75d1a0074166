import { expect } from 'chai';
import { signedHeaders } from '../../lib/s3/s3-signature.ts';

/** The request "Get Bucket (List Objects)" among the examples in Amazon's description of the signature. */
const REQUEST = {
  method: 'GET',
  target: '/?max-keys=2&prefix=J',
  headers: { host: 'examplebucket.s3.amazonaws.com' },
};
const SIGNER = {
  credentials: {
    accessKeyId: 'example',
    secretAccessKey: 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY',
    sessionToken: undefined,
  },
  region: 'us-east-1',
  wallMs: Date.parse('2013-05-24T00:00:00Z'),
};

describe('the signature for S3', () => {
  it("equals that of Amazon's example", () => {
    expect(signedHeaders(REQUEST, SIGNER)['authorization']).to.equal(
      'AWS4-HMAC-SHA256 Credential=example/20130524/us-east-1/s3/aws4_request, ' +
        'SignedHeaders=host;x-amz-content-sha256;x-amz-date, ' +
        'Signature=34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7',
    );
  });

  it('sends and covers a session token', () => {
    const credentials = { ...SIGNER.credentials, sessionToken: 'session' };
    const headers = signedHeaders(REQUEST, { ...SIGNER, credentials });
    expect(headers['x-amz-security-token']).to.equal('session');
    expect(headers['authorization']).to.include('x-amz-date;x-amz-security-token, ');
  });
});
