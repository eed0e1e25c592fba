/** Tests how cctl handles mistyped units, directories and values. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { setUpCctlWithScriptedNode } from "../test/support/one-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const services = [
  { unit: "k0scontroller.service", isRestartable: true },
  { unit: "corium-apid.service", isRestartable: false },
];

const withUnits = () =>
  setUpCctlWithScriptedNode(({ path }) => {
    if (path === "/v1/services") return { body: { services } };
    if (path === "/v1/health" || path.includes("/k0scontroller")) return { body: {} };
    return { status: 404, body: { error: "no such unit", reason: "unknown-unit" } };
  });

test.each([
  ["k0scontroler", 1, "did you mean k0scontroller?"],
  ["etcd", 1, "to restart k0s on this node: cctl restart n1 k0scontroller"],
  ["corium-apid", 4, "to restart k0s on this node: cctl restart n1 k0scontroller"],
])("restart checks the unit %s before it prompts", async (unit, status, hint) => {
  using site = await withUnits();
  const result = await site.cctl(`restart n1 ${unit}`, { answers: ["y"] });
  expect([result.status, result.err.split("\n").slice(1)]).toEqual([status, [`  hint: ${hint}`, ""]]);
  expect(site.node.requests.map(({ method }) => method)).toEqual(["GET"]);
});

test("suggests the nearest unit for a typo, and restarts a valid one", async () => {
  using site = await withUnits();
  expect((await site.cctl("restart n1 k0scontroler -y")).err).toContain("did you mean k0scontroller?");
  expect((await site.cctl("logs n1 kernl")).err).toContain("did you mean kernel?");
  expect((await site.cctl("restart n1 k0scontroller.service", { answers: ["y"] })).status).toBe(0);
});

test.each(["support n1", "backup n1"])("%s refuses a --file in a missing directory", async (line) => {
  using site = await setUpCctlWithScriptedNode(() => ({}));
  const result = await site.cctl(`${line} --file /missing/folder/x`);
  expect([result.status, result.err]).toEqual([1, expect.stringContaining("directory /missing/folder does not exist")]);
  expect(site.node.requests).toEqual([]);
});

test.each([
  ["logs n1 --grep (", 2],
  ["operations n1 --limit x", 2],
  ["operations n1 --limit 5000", 2],
  ["logs n1 --lines 0", 1],
])("an invalid value in %s exits %d", async (line, status) => {
  using site = await setUpCctlWithScriptedNode(() => ({ status: 400, body: { error: "no", reason: "invalid-query" } }));
  expect((await site.cctl(line)).status).toBe(status);
});
