import { expect, test } from "bun:test";
import type { NodeAnswer } from "../../api/wire.ts";
import { describeHealthAndDrift } from "./report.ts";

test.each([
  ["provisioning", "pending"],
  ["in-service", "healthy"],
])("a machine in phase %s without a failed check is reported as %s", (phase, verdict) => {
  const status = { phase, health: { verdict: "healthy", checks: [] }, config: {} } as unknown as NodeAnswer;
  expect<string>(describeHealthAndDrift(status).health.verdict).toBe(verdict);
});
