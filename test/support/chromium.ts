import { type Browser, chromium } from 'playwright-core';

/** These flags keep Chromium from connecting to other hosts in the background. */
const QUIET_FLAGS = [
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
];

/** Starts Chromium's headless shell with an empty profile. The whole browser would need more CPU time. */
export function launchChromium(): Promise<Browser> {
  return chromium.launch({ executablePath: '/usr/bin/chromium-headless-shell', args: QUIET_FLAGS });
}
