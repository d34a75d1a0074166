import { expect } from 'chai';
import { rejectionOf } from '../env/rejection.ts';
import { MinioServer } from '../support/minio-server.ts';
import { requires } from '../support/requires.ts';
import { NO_ABORT, WRONG_SECRET, arbiterSuite, closingAfterEach, openWith } from './arbiter-suite.ts';

describe('MinIO as the arbiter', () => {
  const closing = closingAfterEach();
  let minio: MinioServer;

  before(async function () {
    requires(this, 'minio');
    minio = await MinioServer.start();
  });
  after(() => minio?.close());

  arbiterSuite({
    open: (name) => openWith({ arbiter: minio.urlOf(`clusters/${name}`) }, minio.variables),
    remove: (name) => minio.request('DELETE', `/${minio.bucket}/clusters/${name}`),
    intruder: {
      open: (name) =>
        openWith(
          { arbiter: minio.urlOf(`clusters/${name}`) },
          { ...minio.variables, AWS_SECRET_ACCESS_KEY: WRONG_SECRET },
        ),
      refusal: /403 SignatureDoesNotMatch/,
    },
  });

  it('reports a missing bucket, and does not take it for a missing text', async () => {
    const arbiter = await closing(
      openWith({ arbiter: `s3://missing/shop?endpoint=${minio.origin}` }, minio.variables),
    );
    expect((await rejectionOf(arbiter.read(NO_ABORT))).message).to.include('/missing/shop: 404 NoSuchBucket');
  });
});
