/** Tests that messages name a node only once, and that suggested commands can be pasted as they are. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { setUpCctlWithScriptedNode } from "../../test/support/one-node.ts";
import { fillNodeNameInResponse, fillNodeNamePlaceholders } from "./insert-node-name.ts";
import { stripNodeNameFromError } from "../store/pins.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const WITH_PLACEHOLDER = "locked; unlock it with `cctl luks unlock NODE vault`";
const WITH_NAME = "locked; unlock it with `cctl luks unlock n1 vault`";

test("replaces NODE with the node's name in hints, but not in JSON, YAML or journal output", async () => {
  const line = {
    seq: 1,
    at: "2026-01-31T12:00:00Z",
    atMs: 0,
    kind: "k",
    severity: "info",
    unit: "u",
    level: "info",
    message: WITH_PLACEHOLDER,
  };
  using site = await setUpCctlWithScriptedNode(({ path }) => {
    if (path.startsWith("/v1/health"))
      return { body: { status: "ok", verdict: "degraded", problems: [WITH_PLACEHOLDER] } };
    if (path.includes("heartbeat")) return { body: `${JSON.stringify(line)}\n{"mark":"end"}\n` };
    return path === "/v1/disks" ? { status: 409, body: { error: WITH_PLACEHOLDER } } : { body: line };
  });
  for (const commandLine of ["health n1", "disk list n1", "events n1"])
    expect((await site.cctl(commandLine)).all).toContain(WITH_NAME);
  for (const commandLine of ["health n1 -ojson", "health n1 -oyaml", "events n1 -ojson", "logs n1"])
    expect((await site.cctl(commandLine)).out).toContain(WITH_PLACEHOLDER);
});

test("does not insert the name into a document or into a command meant for another node", () => {
  expect(fillNodeNameInResponse({ document: `# ${WITH_PLACEHOLDER}`, plan: { hint: WITH_PLACEHOLDER } }, "n1")).toEqual(
    {
      document: `# ${WITH_PLACEHOLDER}`,
      plan: { hint: WITH_NAME },
    },
  );
  const other = "`cctl remove-unfinished-member CONTROLLER`";
  expect(fillNodeNamePlaceholders(`${other}, and \`cctl retry\` here`, "n1")).toBe(
    `${other}, and \`cctl retry n1\` here`,
  );
});

test.each([
  ["n1 (a:1)", "n1 (a:1) refused the connection", "the node refused the connection"],
  ["n1 (a:1)", "n1: not for you", "not for you"],
  ["a:1, b:1", "b:1: not for you", "not for you"],
  ["apply (a:1)", "apply op1 failed", "apply op1 failed"],
  ["n1 (a:1)", "n10: not for you", "n10: not for you"],
])("removes the repeated node name: label %s, message %s", (label, message, expected) => {
  expect(stripNodeNameFromError(label, { code: "busy", message }).message).toBe(expected);
});

test.each([
  [{}, "apply its document first: cctl apply n1 --file FILE"],
  [{ givenRole: "single" }, "wait for its first boot to finish (cctl status n1"],
])("pki rotate-ca asks for a document only if the node has none: %j", async (configFields, hint) => {
  const config = { state: "unconfigured", ...configFields };
  const body = { operations: [], bootstrapped: false, management: { claimedBy: "x" }, health: { checks: [] }, config };
  using site = await setUpCctlWithScriptedNode(() => ({ body }));
  await site.cctl("--dir /new pki init");
  expect((await site.cctl("pki rotate-ca --to /new -y")).err).toContain(hint);
});
