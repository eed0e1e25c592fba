// needs: promtool
/** Evaluates the shipped alert rules with Prometheus's own tool, on the metrics that a node's status gives. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { toFailedCheck } from "../../api/checks/report.ts";
import { isCheckCode } from "../../api/checks/table.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { formatPrometheusMetrics } from "../../supervisor/server/metrics.ts";

const RULES = join(import.meta.dir, "../../docs/monitoring/alerts.yaml");
const TARGET_LABELS = 'cluster="shop",node="c1"';
const directory = mkdtempSync(join(tmpdir(), "corium-alerts-"));
afterAll(() => rmSync(directory, { recursive: true }));

/** promtool's clock starts at the Unix epoch. */
const expiring = (daysByName: Record<string, number>) => ({
  certificates: Object.entries(daysByName).map(([name, daysLeft]) => ({
    name,
    daysLeft,
    notAfter: new Date(daysLeft * 86_400_000).toISOString(),
    renewal: "",
  })),
});
const filesystem = (state: "ok" | "low" | "full") => ({
  storage: {
    arrays: [],
    mounts: [],
    space: [{ path: "/var", state, sizeBytes: 9, availableBytes: 1, warningBytes: 1, inodes: 9, freeInodes: 1 }],
  },
});
const members = (quorumMargin: number, up: boolean) => ({
  etcd: { quorum: 2, quorumMargin, members: [{ name: "c2", address: "192.0.2.12", up }] },
});
const kubernetes = { service: "k0scontroller", version: "v1", active: true, nodeReady: true, nodePressure: [] };
const datastore = { type: "etcd", sizeBytes: 79, quotaBytes: 100, alarms: [] } as const;
const healthy: NodeAnswer = {
  hostname: "c1",
  machineID: "m",
  role: "controller+worker",
  bootstrapped: true,
  phase: "in-service",
  os: { name: "Corium", kernel: "6.12", booted: { version: "1.2.3" } },
  health: { verdict: "healthy", uptimeSeconds: 1, checks: [{ name: "k0s", ok: true }] },
  management: {},
  overlay: [],
  config: { state: "in-sync", reasons: [] },
  kubernetes,
  datastore,
  ...filesystem("ok"),
  ...members(0, true),
  // Clients pin the API's certificate and ignore its dates.
  ...expiring({ api: -1, "k0s server": 31, "operator CA": 366, "k0s ca": 366 }),
};

/** Expects exactly these alerts after the node has reported the same metrics for `minutes`. */
function expectAlerts(metrics: string, alerts: readonly string[], minutes = 31): void {
  const series = [...metrics.matchAll(/^(\w.*) (\S+)$/gm)].map(([, name, value]) => ({
    series: name?.replace(/\{(.*)\}$|$/, `{${TARGET_LABELS},$1}`),
    values: `${value}+0x${minutes}`,
  }));
  const query = {
    expr: 'group by (alertname, cluster, node) (ALERTS{alertstate="firing"})',
    eval_time: `${minutes}m`,
    exp_samples: alerts.map((name) => ({ labels: `{alertname="Corium${name}",${TARGET_LABELS}}`, value: 1 })),
  };
  runRuleTests([{ interval: "1m", input_series: series, promql_expr_test: [query] }], minutes > 60 ? "1h" : "1m");
}

function runRuleTests(tests: readonly object[], interval: string): void {
  const path = join(directory, "test.json");
  writeFileSync(path, JSON.stringify({ rule_files: [RULES], evaluation_interval: interval, tests }));
  const { exitCode, stderr } = Bun.spawnSync(["promtool", "test", "rules", path]);
  expect([exitCode, stderr.toString()]).toEqual([0, ""]);
}

const REJECTED = { code: "manifests-rejected", subject: "shop", cause: "no such kind" } as const;

const CASES: [string, Partial<NodeAnswer>, string[]][] = [
  ["a healthy node just short of every threshold", {}, []],
  ["a failed check", { health: { ...healthy.health, checks: [{ name: "array a", ok: false }] } }, ["CheckFailing"]],
  ["an urgent check", { health: { ...healthy.health, checks: [toFailedCheck(REJECTED)] } }, ["UrgentCheckFailing"]],
  ["a stopped k0s", { kubernetes: { ...kubernetes, active: false } }, ["KubernetesDown"]],
  ["a Node that is not Ready", { kubernetes: { ...kubernetes, nodeReady: false } }, ["NodeNotReady"]],
  ["a certificate with 29 days left", expiring({ "k0s server": 29 }), ["CertificateExpiring"]],
  ["an expired certificate", expiring({ "kubelet client": -1 }), ["CertificateExpiring", "CertificateExpired"]],
  ["the operator CA's last year", expiring({ "operator CA": 364 }), ["CAExpiring"]],
  ["the cluster CA's last year", expiring({ "k0s ca": 364 }), ["CAExpiring"]],
  ["a filesystem that is low", filesystem("low"), ["FilesystemLow"]],
  ["a filesystem that is full", filesystem("full"), ["FilesystemFull"]],
  ["etcd at 80% of its quota", { datastore: { ...datastore, sizeBytes: 80 } }, ["DatastoreNearQuota"]],
  ["an etcd alarm", { datastore: { ...datastore, alarms: ["NOSPACE"] } }, ["DatastoreAlarm"]],
  ["a member that is down", members(0, false), ["EtcdMemberDown"]],
  ["lost quorum", members(-1, false), ["EtcdMemberDown", "EtcdQuorumLost"]],
  ["a failed backup", { backup: { schedule: "daily", problem: "overdue" } }, ["BackupFailing"]],
  [
    "a failed volume backup",
    { volumeBackup: { schedule: "daily", volumes: [], problem: "full" } },
    ["VolumeBackupFailing"],
  ],
];

test.each(CASES)("raises the right alerts for %s", (_, change, alerts) => {
  expectAlerts(formatPrometheusMetrics({ ...healthy, ...change }), alerts);
});

test("a silent node raises an alert, but a reboot or another job does not", () => {
  expectAlerts('up{job="corium-c1"} 0', ["NodeDown"]);
  expectAlerts('up{job="corium-c1"} 0', [], 9);
  expectAlerts('up{job="other"} 0', []);
});

test("a volume without a copy raises an alert after days, but an empty one does not", () => {
  const format = (isEmpty: boolean): string =>
    formatPrometheusMetrics({ ...healthy, volumeBackup: { volumes: [{ name: "a/b", path: "/v", isEmpty }] } })
      .split("\n")
      .filter((line) => line.startsWith("corium_volume_backup"))
      .join("\n");
  expectAlerts(format(false), ["VolumeNotBackedUp"], 53 * 60);
  expectAlerts(format(true), [], 53 * 60);
});

test("a security fix raises an alert once an automatic upgrade has had its time", () => {
  const metrics = formatPrometheusMetrics({
    ...healthy,
    automatic: { duty: "apply", securityFix: { version: "1.2.4" } },
  });
  expectAlerts(metrics, [], 5 * 60);
  expectAlerts(metrics, ["SecurityFixWaiting"], 7 * 60);
});

test("every rule has a case", () => {
  const names = [...readFileSync(RULES, "utf8").matchAll(/alert: Corium(\w+)/g)].map(([, name]) => name);
  expect(new Set(names)).toEqual(
    new Set(["NodeDown", "VolumeNotBackedUp", "SecurityFixWaiting", ...CASES.flatMap(([, , alerts]) => alerts)]),
  );
});

test("an urgent alert fires at once, and has the fault's summary, its fix and its place in the reference", () => {
  const check = toFailedCheck({ code: "balancer-stranded", subject: "k0sworker", cause: "refused" });
  const metrics = formatPrometheusMetrics({ ...healthy, health: { ...healthy.health, checks: [check] } });
  const [, labels] = /^corium_check_failure\{(.*)\} 1$/m.exec(metrics) ?? [];
  const target = { cluster: "shop", node: "c1", instance: "192.0.2.1:7443" };
  const series = `corium_check_failure{${TARGET_LABELS},instance="${target.instance}",${labels}}`;
  const { name, code, summary, fix = "" } = check;
  const expected = {
    exp_labels: { ...target, check: name, code, summary, fix, urgent: "true", severity: "critical" },
    exp_annotations: {
      summary: "shop/c1: the node cannot reach any controller",
      description: `Fix: ${fix.replace("NODE", target.instance)}.`,
      runbook: "docs/reference/checks.md#balancer-stranded",
    },
  };
  const alert = { eval_time: "0m", alertname: "CoriumUrgentCheckFailing", exp_alerts: [expected] };
  runRuleTests([{ interval: "1m", input_series: [{ series, values: "1" }], alert_rule_test: [alert] }], "1m");
});

test("every alert's runbook is a page of the manual, or the entry of a check", () => {
  const rules = readFileSync(RULES, "utf8").split("- alert:").slice(1);
  for (const rule of rules) {
    const [, page = "", code = "k0s-stopped"] = /runbook: ([^#\n]+)(?:#([a-z0-9-]+))?/.exec(rule) ?? [];
    expect([readFileSync(join(RULES, "../../..", page), "utf8").length > 0, isCheckCode(code)]).toEqual([true, true]);
  }
});

test("every alert's summary names the cluster and the node", () => {
  for (const rule of readFileSync(RULES, "utf8").split("- alert:").slice(1))
    expect(rule).toMatch(/summary: .*\$labels\.cluster.*\$labels\.node/);
});
