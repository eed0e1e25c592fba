import { expect, test } from "bun:test";
import { healthyNode } from "../../test/support/ui-status.ts";
import { isReportedByCheck, listFaults, listOtherDriftReasons } from "./faults.ts";
import type { HealthCheck, HealthProblem } from "./model.ts";
import { evaluateVerdict, formatFix, toFailedCheck } from "./report.ts";
import { CHECK_KINDS, type CheckCode } from "./table.ts";
import type { ConfigReason } from "../config.ts";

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
    message: "stuck",
    summary: "too hot",
    fix: "oil it",
  };
  expect(read(check)).toMatchObject([
    { name: "fan", code: undefined, cause: "stuck", summary: "too hot", fix: "oil it" },
  ]);
});

test("a drift reason counts as reported only by the failed check of the same object", () => {
  const failed = toFailedCheck({ code: "not-mounted", subject: "/srv/a", cause: "" });
  const isReported = (code: ConfigReason["code"], path: string, check = failed) =>
    isReportedByCheck({ code, path, message: "/srv/a x" }, [check]);
  expect(isReported("mount-changed", "/srv/a")).toBe(true);
  expect(isReported("mount-changed", "/srv/b")).toBe(false);
  expect(isReported("file-changed", "/srv/a")).toBe(false);
  expect(isReported("mount-changed", "/srv/a", { ...failed, ok: true })).toBe(false);
});

test("the drift reasons of a 0.2.2 node are hidden only if there is a failed check for each", () => {
  const health = {
    ...healthyNode.health,
    checks: [toFailedCheck({ code: "array-degraded", subject: "a", cause: "" })],
  };
  const list = (...reasons: string[]) =>
    listOtherDriftReasons({ ...healthyNode, health, config: { state: "drifted", reasons } });
  expect([list("array"), list("array", "file")]).toEqual([[], ["array", "file"]]);
});
