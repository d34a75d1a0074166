/**
 * If a target has a label with the same name as a metric's, Prometheus keeps the target's, and renames the
 * metric's to `exported_NAME`. These tests repeat the alerts' unit tests with such targets.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { load } from 'js-yaml';
import dashboard from '../../../config/grafana/shiplog.json' with { type: 'json' };
import { requires } from '../../support/requires.ts';
import { CONFIG } from './prometheus.ts';

type Labels = Readonly<Record<string, string>>;

interface RuleTest {
  readonly input_series: readonly { readonly series: string }[];
  readonly alert_rule_test: readonly {
    readonly alertname: string;
    readonly exp_alerts?: readonly { readonly exp_labels: Labels }[];
  }[];
}

const NAMES = ['call', 'check', 'follower', 'group', 'kind', 'prefix', 'queue', 'token', 'type', 'verdict'];
const TARGETS: Readonly<Record<string, Labels>> = {
  'other values': Object.fromEntries(NAMES.map((name) => [name, 'production'])),
  'the values that the rules select': {
    check: 'certificates',
    kind: 'paused',
    type: 'stream',
    verdict: 'failed',
  },
  'only the name check': { check: 'versions' },
  'only the name verdict': { verdict: 'unknown' },
};

describe('Prometheus targets whose labels are named like those of the metrics', () => {
  let directory: string;
  before(function () {
    requires(this, 'promtool');
    directory = mkdtempSync(join(tmpdir(), 'shiplog-rules-'));
  });
  after(() => directory && rmSync(directory, { recursive: true }));

  function expectToPass(tests: readonly object[]): void {
    const file = join(directory, 'tests.json');
    writeFileSync(file, JSON.stringify({ rule_files: [join(CONFIG, 'prometheus/alerts.yml')], tests }));
    const { status, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' });
    expect(status, stderr).to.equal(0);
  }

  for (const [title, target] of Object.entries(TARGETS)) {
    it(`get the same alerts, with ${title}`, () => {
      const text = readFileSync(join(CONFIG, 'prometheus/alerts.test.yml'), 'utf8');
      const { tests } = load(text) as { tests: readonly RuleTest[] };
      expectToPass(
        tests.map((test) => ({
          ...test,
          input_series: test.input_series.map((input) => ({
            ...input,
            series: scraped(input.series, target),
          })),
          alert_rule_test: test.alert_rule_test.map((step) => ({
            ...step,
            exp_alerts: step.exp_alerts?.map((alert) => ({
              ...alert,
              exp_labels: alertLabels(step.alertname, alert.exp_labels, target),
            })),
          })),
        })),
      );
    });
  }

  it("get the same lines in the dashboard's panels", () => {
    const target = { ...TARGETS['other values'], type: 'stream' };
    const own = { call: 'a', group: 'b', kind: 'c', prefix: 'd', queue: 'e', type: 'list', le: '+Inf' };
    const queries = dashboard.panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
    const tests = queries.flatMap((query) => {
      const names =
        /by \((.+?)\)/
          .exec(query)?.[1]!
          .split(', ')
          .filter((name) => NAMES.includes(name)) ?? [];
      if (names.length === 0) return [];
      const lineOf = `{${names.map((name) => `${name}="${own[name as keyof typeof own]}"`).join()}}`;
      const expr = query.replaceAll('$job', 'shiplog').replaceAll('$__rate_interval', '5m');
      return {
        interval: '1m',
        input_series: Array.from(new Set(query.match(/shiplog_\w+/g)), (metric) => ({
          series: seriesOf(metric, withTarget({ job: 'shiplog', ...own }, target)),
          values: '1+1x5',
        })),
        promql_expr_test: [
          {
            expr: `group without () (${expr})`,
            eval_time: '5m',
            exp_samples: [{ labels: lineOf, value: 1 }],
          },
        ],
      };
    });
    expect(tests).to.have.length.above(10);
    expectToPass(tests);
  });
});

function scraped(series: string, target: Labels): string {
  const labels = Object.fromEntries(
    series.matchAll(/(\w+)="(.*?)"/g).map(([, name, value]) => [name!, value!]),
  );
  return seriesOf(series.split('{')[0]!, withTarget(labels, target));
}

function seriesOf(metric: string, labels: Labels): string {
  return `${metric}{${Object.entries(labels)
    .map(([name, value]) => `${name}="${value}"`)
    .join()}}`;
}

function withTarget(labels: Labels, target: Labels): Labels {
  const renamed = Object.entries(labels).map(([name, value]) => [
    name in target ? `exported_${name}` : name,
    value,
  ]);
  return { ...Object.fromEntries(renamed), ...target };
}

/** An alert about one node keeps its target's labels. An alert about a cluster keeps those by which it groups. */
function alertLabels(alert: string, labels: Labels, target: Labels): Labels {
  const isKept = (name: string): boolean => {
    if (alert === 'ShiplogCertificateEnding') return name !== 'check' && name !== 'verdict';
    return 'instance' in labels || name in labels;
  };
  return withTarget(labels, Object.fromEntries(Object.entries(target).filter(([name]) => isKept(name))));
}
