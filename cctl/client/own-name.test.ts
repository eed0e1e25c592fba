/** What is said of a node names it once, and what is suggested can be pasted. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { knowingOne } from "../../test/support/one-node.ts";
import { answerWithOwnName, withOwnName } from "./own-name.ts";
import { saidOf } from "../store/pins.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const SAID = "locked; `cctl luks unlock NODE vault` opens it";
const NAMED = "locked; `cctl luks unlock n1 vault` opens it";

test("hints said NODE where cctl knows the name; JSON and the journal stay as they are", async () => {
  const line = {
    seq: 1,
    at: "2026-01-31T12:00:00Z",
    atMs: 0,
    kind: "k",
    severity: "info",
    unit: "u",
    level: "info",
    message: SAID,
  };
  using site = await knowingOne(({ path }) => {
    if (path.startsWith("/v1/health")) return { body: { status: "ok", verdict: "degraded", problems: [SAID] } };
    return path === "/v1/disks" ? { status: 409, body: { error: SAID } } : { body: line };
  });
  for (const typed of ["health n1", "disks n1", "events n1"]) expect((await site.cctl(typed)).all).toContain(NAMED);
  for (const typed of ["health n1 -ojson", "health n1 -oyaml", "events n1 -ojson", "logs n1"])
    expect((await site.cctl(typed)).out).toContain(SAID);
});

test("a document, and a command that is meant for another node, do not get the name", () => {
  expect(answerWithOwnName({ document: `# ${SAID}`, plan: { hint: SAID } }, "n1")).toEqual({
    document: `# ${SAID}`,
    plan: { hint: NAMED },
  });
  const other = "`cctl free-member CONTROLLER`, restart k0s on that controller (`cctl restart NODE k0scontroller`)";
  expect(withOwnName(`${other}, and \`cctl retry\` here`, "n1")).toBe(`${other}, and \`cctl retry n1\` here`);
});

test.each([
  ["n1 (a:1)", "n1 (a:1) refuses the connection", "it refuses the connection"],
  ["n1 (a:1)", "n1: not for you", "not for you"],
  ["a:1, b:1", "b:1: not for you", "not for you"],
  ["apply (a:1)", "apply op1 failed", "apply op1 failed"],
  ["n1 (a:1)", "n10: not for you", "n10: not for you"],
])("the node was named twice: of %s, %s", (label, message, wanted) => {
  expect(saidOf(label, { code: "x", message }).message).toBe(wanted);
});

test.each([
  [{}, "give it its document first: cctl apply n1 --file FILE"],
  [{ givenRole: "single" }, "its first boot has to end first: cctl status n1"],
])("ca rotate asked for the document of a node that has one: %j", async (given, hint) => {
  const config = { state: "unconfigured", ...given };
  const body = { operations: [], bootstrapped: false, management: { claimedBy: "x" }, health: { checks: [] }, config };
  using site = await knowingOne(() => ({ body }));
  await site.cctl("--dir /new pki init");
  expect((await site.cctl("ca rotate --to /new -y")).err).toContain(hint);
});
