import { relative } from 'node:path';
import Mocha from 'mocha';
import { formatCounts } from './check.ts';
import { type BatchTimes, type NamedTime, timeSince } from './test-times.ts';

/** How long the process may outlive the last test before what holds it open counts as a leak. */
const leakGraceMs = 5_000;

/**
 * mocha's spec reporter, which ends its output with one line that people and machines can read:
 * `N passed, N failed` or `N passed, N failed, N skipped`, after the details of the failures.
 *
 * A run that leaves a timer, socket or file open would never end (`exit` is false in .mocharc.json, since
 * mocha's own exit hides exactly that). Instead of hanging, it says what is open and counts as a failure.
 */
export default class SummaryReporter extends Mocha.reporters.Spec {
  constructor(runner: Mocha.Runner, options?: Mocha.MochaOptions) {
    super(runner, options);
    if ('times' in (options?.reporterOptions ?? {})) reportTimes(runner);

    // mocha passes over them where nobody else listens. They end a node, so they fail the test in which they
    // come.
    process.on('unhandledRejection', (reason) => {
      throw reason;
    });

    // Registered after super(): the epilogue with the failure details is printed before this.
    runner.once(Mocha.Runner.constants.EVENT_RUN_END, () => {
      const { passes: passed, failures: failed, pending: skipped } = this.stats;
      Mocha.reporters.Base.consoleLog(formatCounts({ passed, failed, skipped }));

      // Does not hold the process open itself, so it only fires when something else does.
      setTimeout(() => {
        const open = process.getActiveResourcesInfo().filter((name) => !standardStreams.has(name));
        const names = open.length > 0 ? open.join(', ') : 'something that Node does not name';
        Mocha.reporters.Base.consoleLog(
          `\nThe tests are over, but the process does not end. Still open: ${names}.` +
            '\nA test leaves it behind: close it in an after hook.\n',
        );
        Mocha.reporters.Base.consoleLog(formatCounts({ passed, failed: failed + 1, skipped }));
        process.exit(failed + 1);
      }, leakGraceMs).unref();
    });
  }
}

// What Node itself keeps for stdin, stdout and stderr.
const standardStreams: ReadonlySet<string> = new Set(['TTYWrap', 'PipeWrap']);

/** Measures each file and each test, and prints the times as one line of JSON for the test runner. */
function reportTimes(runner: Mocha.Runner): void {
  const { EVENT_TEST_BEGIN, EVENT_SUITE_BEGIN, EVENT_SUITE_END, EVENT_RUN_END } = Mocha.Runner.constants;
  const files: NamedTime[] = [];
  const tests: NamedTime[] = [];
  let fileStart = timeSince();
  let endTest: (() => void) | undefined;
  // Mocha reports the end of a test before its `afterEach` hooks, so a test lasts until the next event.
  for (const event of [EVENT_TEST_BEGIN, EVENT_SUITE_BEGIN, EVENT_SUITE_END]) {
    runner.on(event, () => {
      endTest?.();
      endTest = undefined;
    });
  }
  runner.on(EVENT_TEST_BEGIN, (test) => {
    const start = timeSince();
    endTest = () => tests.push({ name: `${relative('.', test.file!)}: ${test.title}`, ...timeSince(start) });
  });
  runner.on(EVENT_SUITE_END, (suite) => {
    if (suite.parent?.root !== true) return;
    files.push({ name: relative('.', suite.file!), ...timeSince(fileStart) });
    fileStart = timeSince();
  });
  runner.once(EVENT_RUN_END, () => {
    const times: BatchTimes = { total: timeSince(), files, tests };
    Mocha.reporters.Base.consoleLog('times: %j', times);
  });
}
