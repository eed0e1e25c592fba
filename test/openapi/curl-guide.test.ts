// needs: curl, jq
/** Runs the shell commands of docs/guides/use-the-api.md against the real API on an in-memory machine. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { activeFakeUnit, startStoryNode } from "../stories/story-node.ts";
import { fakeHost } from "../support/fake-host.ts";
import { readGuideCodeBlocks } from "../support/guides.ts";
import { runCctl } from "../support/run-cctl.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const blocks = (await readGuideCodeBlocks("docs/guides/use-the-api.md")).filter(({ kind }) => kind === "sh");
const [trust = "", claim = "", plan = "", apply = "", health = ""] = blocks.map(({ text }) => text);
const home = mkdtempSync(join(tmpdir(), "corium-curl-"));
const node = await startStoryNode();
Object.assign(node.services, {
  planFirstBoot: async () => ({ isLive: false, willInstall: false, disks: [], problems: [], warnings: [] }),
});
afterAll(async () => {
  rmSync(home, { recursive: true });
  await node.close();
});

const operator = fakeHost({ nowMs: Date.now() });
await runCctl(operator, ["pki", "init"], { home });
for (const path of operator.paths(`${home}/.corium`)) await Bun.write(path, operator.text(path) ?? "");

/** Returns the JSON that the commands print, or else their error output. */
async function run(commands: string, fingerprint = node.fingerprint): Promise<unknown> {
  const env = {
    PATH: process.env["PATH"],
    HOME: home,
    NODE: node.address,
    CODE: node.code(),
    FINGERPRINT: fingerprint,
  };
  const child = Bun.spawn(["sh", "-c", trust + commands], { cwd: home, env, stderr: "pipe" });
  const [out, err] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  return out === "" ? err : JSON.parse(out);
}

async function expectAppliedOnce(document: string, status: string): Promise<void> {
  await Bun.write(join(home, "node.yaml"), document);
  expect(await run(plan)).toMatchObject({ status: "planned" });
  expect(await run(apply)).toMatchObject({ status });
  expect(node.machine.text("/etc/corium/config.yaml")).toBe(document);
  expect(await run(apply)).toMatchObject({ reason: "changed-in-between" });
}

test("claims the node only if it has the fingerprint", async () => {
  expect(await run(claim, "SHA256:other")).toContain("wrong fingerprint");
  expect(node.state.claim.get()).toBeUndefined();
  expect(await run(claim)).toMatchObject({ enrolled: true });
});

test("applies a first document and a change, and neither with an outdated plan", async () => {
  await expectAppliedOnce("role: single\n", "applied");
  node.bootstrap("role: single\n");
  await expectAppliedOnce("role: single\nk0s: { patch: { spec: { api: { extraArgs: { v: '2' } } } } }\n", "reconciled");
});

test("only the verdict shows that k0s is down", async () => {
  node.machine.unitTable.set("k0scontroller.service", { ...activeFakeUnit, activeState: "failed" });
  expect(await run(health)).toMatchObject({ verdict: "unhealthy" });
  expect(await run(health.replace("?verdict=true", ""))).toMatchObject({ status: "ok" });
});
