/** The steps that the console's tests take in a browser. */
import axe from 'axe-core';
import { expect } from 'chai';
import type { Browser, BrowserContextOptions, Locator, Page } from 'playwright-core';

export interface PageSteps {
  readonly button: (name: string | RegExp) => Locator;
  readonly entries: () => Locator;
  readonly entry: (name: string) => Locator;
  readonly field: (label: string) => Locator;
  readonly sees: (text: string | RegExp) => Promise<void>;
  /** Resolves when the page has loaded anew. */
  readonly enterToken: (token: string) => Promise<void>;
  readonly expectAccessible: () => Promise<void>;
}

/** Opens a page in a new profile. Its errors, and its requests to other origins, go into `complaints`. */
export async function openConsole(
  browser: Browser,
  url: string,
  options: BrowserContextOptions,
  complaints: string[],
): Promise<Page> {
  const { origin } = new URL(url);
  const context = await browser.newContext({ viewport: { width: 1_440, height: 900 }, ...options });
  const page = await context.newPage();
  page.on('pageerror', ({ message }) => complaints.push(message));
  page.on(
    'console',
    (message) => message.text().includes('Security Policy') && complaints.push(message.text()),
  );
  page.on('request', (request) => !request.url().includes(origin) && complaints.push(request.url()));
  await page.goto(url);
  return page;
}

/** @param page returns the page that the test is using at the time of a step. */
export function stepsOn(page: () => Page): PageSteps {
  const entries = (): Locator => page().getByRole('list', { name: 'Keys' });
  return {
    button: (name) => page().getByRole('button', { name, exact: true }),
    entries,
    entry: (name) => entries().getByRole('link', { name, exact: true }),
    field: (label) => page().getByLabel(label, { exact: true }),
    sees: (text) => page().getByText(text).filter({ visible: true }).first().waitFor(),
    async enterToken(token) {
      await page().getByLabel('Access token').fill(token);
      await Promise.all([
        page().waitForEvent('load'),
        page().getByRole('button', { name: 'Continue' }).click(),
      ]);
    },
    expectAccessible: () => expectAccessible(page()),
  };
}

async function expectAccessible(page: Page): Promise<void> {
  if (await page.evaluate('window.axe === undefined')) await page.evaluate(axe.source);
  expect(
    await page.evaluate(
      'axe.run({ resultTypes: ["violations"] }).then(({ violations }) => violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`))',
    ),
  ).to.deep.equal([]);
  expect(
    await page.evaluate('document.documentElement.scrollWidth - innerWidth'),
    'pixels beyond the window',
  ).to.be.at.most(0);
  expect(
    await page.evaluate(
      `[...document.querySelectorAll('dialog')].some((box) => box.scrollWidth > box.clientWidth)`,
    ),
    'a dialog is clipped',
  ).to.equal(false);
}
