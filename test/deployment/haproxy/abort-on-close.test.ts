/** Newer releases of HAProxy turn `abortonclose` on by default, so the installed one may not show its absence. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';

for (const file of ['haproxy.cfg', 'haproxy-clusters.cfg']) {
  describe(`HAProxy's ${file}`, () => {
    it('turns abortonclose off for every frontend and backend', () => {
      const sections = readFileSync(join(import.meta.dirname, '../../../config', file), 'utf8').split(
        /^(?=\w)/m,
      );
      const isOff = (section: string): boolean => {
        const setting = /^ +(no )?option abortonclose$/m.exec(section);
        if (setting !== null) return setting[1] !== undefined;
        const name = /^.* from (\w+)/.exec(section)?.[1];
        const parent = sections.find((each) => each.startsWith(name ? `defaults ${name}` : 'defaults\n'));
        return parent !== undefined && parent !== section && isOff(parent);
      };
      const proxies = sections.filter((section) => /^(frontend|backend) /.test(section));
      expect(proxies).to.have.length.above(3);
      expect(
        proxies.filter((section) => !isOff(section)).map((section) => section.split('\n')[0]),
      ).to.deep.equal([]);
    });
  });
}
