import { expect } from 'chai';
import { nextTurn } from '../../lib/env/time/clock.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import { parseListingPage, parseVersionIds } from '../../lib/s3/s3-xml.ts';

const clock = new RealClock();

const listingOf = (keys: readonly string[]): string =>
  `<ListBucketResult>${keys.map((key) => `<Contents><Key>${key}</Key><Size>1</Size></Contents>`).join('')}</ListBucketResult>`;

describe("a store's XML", () => {
  it('keeps text that looks like a number, has spaces at its ends, or is escaped twice', async () => {
    const keys = { '007': '007', '1e3': '1e3', true: 'true', ' a ': ' a ', '&amp;lt;&#34;': '&lt;"' };
    const contents = Object.keys(keys).map((key) => `<Contents><Key>${key}</Key><Size>0</Size></Contents>`);
    const ending = '<IsTruncated>true</IsTruncated><NextContinuationToken>0x10</NextContinuationToken>';
    const xml = `<?xml version="1.0"?>\n<ListBucketResult>\n${contents.join('\n')}${ending}</ListBucketResult>`;
    expect(await parseListingPage(clock, xml)).to.deep.equal({
      entries: Object.values(keys).map((key) => ({ key, sizeBytes: 0 })),
      nextToken: '0x10',
    });
  });

  it('is no listing if it ends after an object', async () => {
    const xml = '<ListBucketResult><Contents><Key>a</Key><Size>1</Size></Contents>';
    expect(await parseListingPage(clock, xml)).to.equal('its answer is not a complete listing');
  });

  it('is no listing under another root, or without one', async () => {
    for (const xml of ['<html></html>', '', 'OK']) {
      expect(await parseListingPage(clock, xml)).to.equal('its answer is not a complete listing');
    }
  });

  it("may list another program's key with a control character", async () => {
    const page = await parseListingPage(clock, listingOf(['a&#x1;', 'b\x01', '<![CDATA[c&]]>']));
    expect(page).to.have.nested.property('entries[2].key', 'c&');
  });

  it('lets other work run while it is read', async () => {
    const keys = Array.from({ length: 1_000 }, (_, index) => `${'😀'.repeat(100)}${index}`);
    const reading = parseListingPage(clock, listingOf(keys));
    let turns = 0;
    while ((await Promise.race([reading, nextTurn(clock)])) === undefined) turns += 1;
    expect(turns).to.be.at.least(5);
    expect(await reading).to.deep.include({ entries: keys.map((key) => ({ key, sizeBytes: 1 })) });
  });

  it("gives a key's versions and delete markers in their order", async () => {
    const versions = ['Version a 3', 'DeleteMarker a 2', 'Version a null', 'Version ab 1']
      .map((line) => line.split(' '))
      .map(([tag, key, id]) => `<${tag}><Key>${key}</Key><VersionId>${id}</VersionId></${tag}>`);
    const xml = `<ListVersionsResult>${versions.join('')}</ListVersionsResult>`;
    expect(await parseVersionIds(clock, xml, 'a')).to.deep.equal(['3', '2', 'null']);
  });
});
