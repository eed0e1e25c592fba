import { describe, expect, test } from "bun:test";

import { until } from "../../../sandbox/until.ts";
import { beginOperation } from "../../../state/runner.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import type { ApiServices } from "../services.ts";

async function createNode(more: Partial<ApiServices> = {}) {
  const [journal, commands]: [string[], string[]] = [[], []];
  const api = await fakeApi({
    ...more,
    emit: (line) => void journal.push(line),
    programs: { systemctl: ({ argv }) => (commands.push(argv.join(" ")), "") },
  });
  return { ...api, journal, commands };
}

describe.each([
  ["reboot", "reboot"],
  ["shutdown", "poweroff"],
])("%s", (action, verb) => {
  const path = `/v1/lifecycle/${action}`;

  test.each([
    ["refuses writes", {}],
    ["is damaged", { stateProblem: { code: "state-corrupt", message: "corrupt" } }],
  ] as const)("works if the database %s, and the journal names the requester", async (_, more) => {
    const { call, state, journal, commands } = await createNode(more);
    state.setReadOnly(true);
    expect((await call("POST", path, { as: operatorCaller("operator") })).status).toBe(403);
    expect(journal).toEqual([]);
    const { status, json } = await call("POST", path, { as: operatorCaller("admin") });
    expect([status, json["operation"]]).toEqual([202, undefined]);
    await until("systemctl is called", async () => commands.length > 0);
    expect(commands).toEqual([`systemctl --no-block ${verb}`]);
    expect(journal).toEqual([expect.stringContaining("on request of operator alice")]);
  });

  test("still waits for a running apply if the database refuses writes", async () => {
    const { call, services, state } = await createNode();
    beginOperation(services, "apply", { kind: "local" });
    state.setReadOnly(true);
    expect((await call("POST", path)).json).toMatchObject({ reason: "busy" });
  });

  test("does not wait for an apply that only the copy of a damaged database shows", async () => {
    const { call, services } = await createNode({ stateProblem: { code: "state-corrupt", message: "corrupt" } });
    beginOperation(services, "apply", { kind: "local" });
    expect((await call("POST", path)).status).toBe(202);
  });
});

test("any other request reports that its audit record is missing, and claims nothing about Kubernetes", async () => {
  const { call, state } = await createNode();
  state.setReadOnly(true);
  const { status, text } = await call("POST", "/v1/lifecycle/moved");
  expect(status).toBe(503);
  expect(text).toContain("failed to write the audit log");
  expect(text).not.toContain("Kubernetes");
});
