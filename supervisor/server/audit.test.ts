import { expect, test } from "bun:test";

import { formatAuditLine } from "../../cctl/output/lists.ts";
import { AUDITED_REFUSALS_PER_HOUR } from "../../state/refusal-limit.ts";
import { beginOperation } from "../../state/runner.ts";
import { fakeApi, operatorCaller } from "../../test/support/fake-api.ts";
import { flushRefusalCountsUntil } from "./audit.ts";

test("counts a caller's refusals beyond the hourly limit, and changes no response and no other caller's records", async () => {
  const { call, services, state } = await fakeApi();
  const refuse = async (name: string): Promise<void> => {
    const caller = operatorCaller("readonly", name);
    if (caller.kind !== "operator") throw new Error("expected an operator");
    const as = { ...caller, requester: { ...caller.requester, fingerprint: `SHA256:${name}` } };
    const { status, json } = await call("POST", "/v1/lifecycle/reboot", { as });
    expect([status, json["reason"]]).toEqual([403, "role"]);
  };
  const newest = (): string => state.audit.last(1).map(formatAuditLine).join("");
  for (let count = 0; count < AUDITED_REFUSALS_PER_HOUR + 42; count += 1) await refuse("bob");
  expect(state.audit.last()).toHaveLength(AUDITED_REFUSALS_PER_HOUR);
  await refuse("eve");
  expect(newest()).toEndWith("eve (readonly, 192.0.2.1)  role\n");

  const stop = new AbortController();
  const flushing = flushRefusalCountsUntil(services, stop.signal);
  stop.abort();
  await flushing;
  expect(newest()).toEndWith("bob (readonly, 192.0.2.1)  role (last of 42 refused requests)\n");

  await services.host.clock.sleep(3_600_000);
  await refuse("bob");
  state.audit.flushRefusalCounts();
  expect(state.audit.last()).toHaveLength(AUDITED_REFUSALS_PER_HOUR + 3);
  expect(newest()).toEndWith("bob (readonly, 192.0.2.1)  role\n");
});

test("limits the records of requests that are refused because another operation is running", async () => {
  const { call, services, state } = await fakeApi();
  expect(beginOperation(services, "apply", { kind: "local" }).ok).toBe(true);
  for (let count = 0; count < AUDITED_REFUSALS_PER_HOUR + 5; count += 1) {
    const { status, json } = await call("POST", "/v1/lifecycle/reboot", { as: operatorCaller("admin") });
    expect([status, json["reason"]]).toEqual([409, "busy"]);
  }
  expect(state.audit.last().length).toBe(AUDITED_REFUSALS_PER_HOUR);
  state.audit.flushRefusalCounts();
  expect(state.audit.last(1)).toMatchObject([{ outcome: "busy", count: 5 }]);
});

test("limits the records of requests to retry an operation that has not failed", async () => {
  const { call, services, state } = await fakeApi();
  const begun = beginOperation(services, "bootstrap", { kind: "local" });
  const id = begun.ok ? begun.value.id : "";
  state.operations.end(id, { phase: "succeeded" }, 1);
  for (let count = 0; count < AUDITED_REFUSALS_PER_HOUR + 5; count += 1) {
    const { status, json } = await call("POST", `/v1/operations/${id}/retry`, { as: operatorCaller("admin") });
    expect([status, json["reason"]]).toEqual([409, "not-failed"]);
  }
  expect(state.audit.last().length).toBe(AUDITED_REFUSALS_PER_HOUR);
});
