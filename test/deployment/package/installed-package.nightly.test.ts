/**
 * Tests Shiplog as users install it, with the commands of the manual. Installing and packing take much
 * processor time, so all of these tests share one machine, with one checkout and one tarball.
 */
import { expect } from 'chai';
import { testClientPackage } from './client-package.ts';
import { testInProject } from './in-project.ts';
import { testCheckout, testGlobalPackage } from './installations.ts';
import { COMMANDS, commandsOfManual } from './manual-commands.ts';
import { testRuntimes } from './runtimes.ts';
import { UserMachine } from './user-machine.ts';

/** An installation takes minutes on a busy machine with an empty npm cache. */
const TIMEOUT_MS = 900_000;

describe('the manual', () => {
  it('has exactly the install commands that the tests run', () => {
    const ofSetUp = ['npm ci'];
    expect(commandsOfManual()).to.have.members([...ofSetUp, ...Object.values(COMMANDS)]);
  });
});

describe("on a user's machine", function () {
  this.timeout(TIMEOUT_MS);
  const machine = new UserMachine();
  before(() => machine.setUp());
  after(() => machine.remove());

  describe('a checkout', () => testCheckout(machine));
  describe('the global package', () => testGlobalPackage(machine));
  describe('the package in a project', () => testInProject(machine));
  describe('the package with other runtimes and tools', () => testRuntimes(machine));
  describe('the package shiplog-client', () => testClientPackage(machine));
});
