import { expect, test } from "bun:test";
import { healthyNode } from "../../test/support/ui-status.ts";
import { listFaults } from "./faults.ts";
import type { HealthCheck, HealthProblem } from "./model.ts";
import { evaluateVerdict, formatFix, toFailedCheck } from "./report.ts";
import { CHECK_KINDS, type CheckCode } from "./table.ts";

const kubernetes = { version: "v1", service: "k0sworker.service", active: true };
const read = (...checks: HealthCheck[]) =>
  listFaults({ ...healthyNode, kubernetes, health: { ...healthyNode.health, checks } });

test.each(Object.keys(CHECK_KINDS) as CheckCode[])("a client reads %s as the node found it", (code) => {
  for (const fix of [undefined, "do this; then that"]) {
    const problem: HealthProblem = { code, subject: "{cause}", cause: "failed, really; $& {subject}", fix };
    expect(read(toFailedCheck(problem))).toMatchObject([{ ...problem, fix: formatFix(problem) }]);
  }
});

test("the verdict follows from the code, whatever the message says", () => {
  const problem = { subject: "a", cause: "failed, to install" };
  expect(evaluateVerdict([{ ...problem, code: "addon-failing" }])).toBe("degraded");
  expect(evaluateVerdict([{ code: "addon-failing" }, { ...problem, code: "array-failed" }])).toBe("unhealthy");
});

test("lists causes before their effects", () => {
  const codes = ["backup-failed", "k0s-blocked", "overlay-down", "no-carrier"] as const;
  const faults = read(...codes.map((code) => toFailedCheck({ code, cause: "" })));
  expect(faults.map(({ code }) => code)).toEqual(codes.toReversed());
});

test("shows a later release's kind of fault with that node's own summary and fix", () => {
  const check = {
    name: "fan",
    ok: false,
    code: "constructor",
    message: "stuck; oil it",
    summary: "too hot",
    fix: "oil it",
  };
  expect(read(check)).toMatchObject([
    { name: "fan", code: undefined, cause: "stuck", summary: "too hot", fix: "oil it" },
  ]);
});

/** These are messages of 0.2.1. A `|` marks where the node's own advice begins. */
test.each<[string, string, CheckCode, string?]>([
  ["arrays", "could not be read", "unread", "arrays"],
  ["backup", "could not be read", "report-unread", "backup"],
  ["k0s", "k0sworker.service is not active", "k0s-stopped", "k0sworker"],
  ["k0s", "k0sworker.service is not active: it cannot start without overlay wg0", "k0s-blocked"],
  ["node", "readiness unknown: connection refused", "node-readiness-unknown", "k0sworker"],
  ["network", "waiting for a DHCP lease on eno1 or eno2 or a carrier on eno3", "no-dhcp-lease", "eno1 or eno2"],
  ["network", "waiting for a carrier on eno1", "no-carrier", "eno1"],
  ["mount /srv/my data", "not mounted", "not-mounted", "/srv/my data"],
  ["array data", "failed, 0 of 2 members", "array-failed", "data"],
  ["add-on shop", "failed, as the chart says", "addon-failing", "shop"],
  ["manifests site", "k0s failed to apply objects in manifest stack site: a; b", "manifests-rejected", "site"],
  [
    "volume group vg",
    "not activated; |for the reason, run `cctl logs NODE --unit corium-lvm`",
    "volume-group-inactive",
    "vg",
  ],
  ["disk of array data", "waiting for serial A; |the node uses it once it appears", "disk-late", "array data"],
  ["disk S6PN", "is predicted by SMART to fail: worn; |back up its data and replace it", "disk-failing", "S6PN"],
  ["space /var", "full, 0 B of 9 GiB free; pods are evicted below 1 GiB; |see what uses it", "space-full", "/var"],
  ["dns", "no response from DNS server 192.0.2.1; |check the router, or set dns.servers in the document", "dns-silent"],
  ["clock", "the time A is before the last confirmed time B: |correct it with NTP", "clock-suspect"],
  ["stood down", "the cluster was restored on n4: |run `cctl reset NODE --destroy-cluster`", "controller-fenced"],
  ["etcd quorum", "1 of 3 members up, quorum lost (needs 2)", "etcd-quorum-lost"],
  ["etcd member n3", "n3 (192.0.2.3) has not responded; 2 of 3 members up; |start it", "etcd-member-down", "n3"],
  ["backup", "the last run failed at 2027-01-01T00:00:00Z: full; |run `cctl backup run NODE`", "backup-failed"],
])("recognizes an older node's check %s: %s", (...[name, text, code, subject]) => {
  const [cause = "", fix] = text.split(/[;:] \|/);
  const expected = { name, code, subject, cause, fix: fix ?? formatFix({ code, subject, cause }) };
  expect(read({ name, ok: false, message: text.replace("|", "") })).toMatchObject([expected]);
});
