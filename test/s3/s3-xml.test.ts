import { expect } from 'chai';
import { parseListingPage, parseVersionIds } from '../../lib/s3/s3-xml.ts';

describe("a store's XML", () => {
  it('keeps text that looks like a number, has spaces at its ends, or is escaped twice', () => {
    const keys = { '007': '007', '1e3': '1e3', true: 'true', ' a ': ' a ', '&amp;lt;&#34;': '&lt;"' };
    const contents = Object.keys(keys).map((key) => `<Contents><Key>${key}</Key><Size>0</Size></Contents>`);
    const ending = '<IsTruncated>true</IsTruncated><NextContinuationToken>0x10</NextContinuationToken>';
    const xml = `<?xml version="1.0"?>\n<ListBucketResult>\n${contents.join('\n')}${ending}</ListBucketResult>`;
    expect(parseListingPage(xml)).to.deep.equal({
      entries: Object.values(keys).map((key) => ({ key, sizeBytes: 0 })),
      nextToken: '0x10',
    });
  });

  it('is no listing if it ends after an object', () => {
    const xml = '<ListBucketResult><Contents><Key>a</Key><Size>1</Size></Contents>';
    expect(parseListingPage(xml)).to.equal('its answer is not a complete listing');
  });

  it("gives a key's versions and delete markers in their order", () => {
    const versions = ['Version a 3', 'DeleteMarker a 2', 'Version a null', 'Version ab 1']
      .map((line) => line.split(' '))
      .map(([tag, key, id]) => `<${tag}><Key>${key}</Key><VersionId>${id}</VersionId></${tag}>`);
    const xml = `<ListVersionsResult>${versions.join('')}</ListVersionsResult>`;
    expect(parseVersionIds(xml, 'a')).to.deep.equal(['3', '2', 'null']);
  });
});
