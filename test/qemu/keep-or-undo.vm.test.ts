// budget: 3600 s
/**
 * Tests that a node in service reports changes made outside its API, and rolls back unconfirmed changes even if its
 * daemon is killed or power is lost. One VM is used; each test continues from the previous one.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ConfigStatusAnswer } from "../../api/wire.ts";
import type { Operation } from "../../api/records.ts";
import { HELLO_ADDON_YAML, K0S_UNIT } from "./harness/documents.ts";
import { getTestImage } from "./harness/image.ts";
import { listManagedFileHashes, readNodeDatabaseRows, readUnitRunState } from "./harness/inside.ts";
import { waitForK0s } from "./harness/k0s-after-boot.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { openSingleVmNode } from "./harness/one-node.ts";

const base = `role: single
cluster: { name: demo }
node: { name: node1 }
api: { enabled: true }
`;
const withAddon = `${base}${HELLO_ADDON_YAML}`;
const withTimer = `${base}upgrades: { automatic: download, source: { url: https://localhost/corium }, schedule: weekly }\n`;
const SLOW_MS = 600_000;
/** The exit code of `cctl health` for an unhealthy node (docs/guides/use-cctl.md). */
const EXIT_NOT_HEALTHY = 5;

const node = await openSingleVmNode(await getTestImage(), { name: "keep" });
const { operator, file, switchOn, until } = node;
const other = await createTestCctlUser();
afterAll(async () => {
  await node.close();
  other.dispose();
});

const run = (script: string): Promise<string> => node.shell.must(script, 120_000);

const applyArgv = (name: string, document: string, ...flags: readonly string[]): string[] => [
  "apply",
  "node1",
  "--file",
  file(name, document),
  "--yes",
  ...flags,
];

async function config(): Promise<ConfigStatusAnswer> {
  const result = await operator.cctl(["diff", "node1", "--output", "json"], 120_000);
  return JSON.parse(result.stdout) as ConfigStatusAnswer;
}

const lastApply = async (): Promise<Operation | undefined> =>
  (await node.operations()).find(({ kind }) => kind === "apply");

const waitForApplyPhase = (phase: Operation["phase"]): Promise<Operation> =>
  until(`the apply is ${phase}`, async () => {
    const last = await lastApply();
    return last?.phase === phase && last;
  });

/** Retries, because the health verdict covers every component and one slow response makes it fail temporarily. */
const waitUntilHealthy = (): Promise<string> =>
  until("the node is healthy", async () => {
    const { exitCode, stdout, stderr } = await other.cctl(["health", "node1"], SLOW_MS);
    if (exitCode === EXIT_NOT_HEALTHY) return false;
    if (exitCode !== 0) throw new Error(`cctl health: exit ${exitCode}\n${stderr}`);
    return stdout;
  });

/** Captures the state that a rollback must restore. */
async function snapshotState(): Promise<unknown> {
  const { documents, baseline } = await readNodeDatabaseRows(node.shell);
  return { content: await listManagedFileHashes(node.shell), documents, baseline };
}

describe("changes made outside the API", () => {
  test("a hand-edited document raises an event and is reported as pending, but is not applied", async () => {
    await switchOn(base);
    expect(await config()).toMatchObject({ state: "in-sync" });
    const k0sBefore = await readUnitRunState(node.shell, K0S_UNIT);
    await run(
      "echo 'upgrades: { automatic: download, source: { url: https://localhost/corium }, schedule: weekly }' >>/etc/corium/config.yaml",
    );
    const eventLine = await until(
      "the event",
      async () => /.*config\.yaml was edited.*/.exec(await operator.must(["events", "node1"], 60_000))?.[0],
    );
    expect(eventLine).toContain("upgrades.automatic");
    expect(await config()).toMatchObject({
      state: "pending",
      reasons: [{ code: "document-edited", path: "/etc/corium/config.yaml", class: "reboot-free" }],
    });
    expect(await run("systemctl list-unit-files corium-upgrade.timer --no-legend || true")).toBe("");
    expect(await readUnitRunState(node.shell, K0S_UNIT)).toEqual(k0sBefore);
  }, 2_000_000);

  test("the edit stays pending after a boot, and a changed renderer rewrites k0s.yaml once", async () => {
    // Makes the node look as it would to a release with a different renderer, and hand-edits the persistent copy of
    // k0s.yaml. Without the chmod, the edited database would count as damaged (ADR 0419).
    await run(`cat >/run/.older.js <<'END'
import { Database } from "bun:sqlite";
const values = ['$."/etc/k0s/k0s.yaml"', "of another renderer"];
const query = "UPDATE baseline SET render_version = 0, rendered = json_set(rendered, ?, ?)";
new Database("/var/lib/corium/corium.db").run(query, values);
END
BUN_BE_BUN=1 /usr/bin/corium --config=/dev/null run --no-install --no-env-file /run/.older.js
chmod 600 /var/lib/corium/corium.db
sed -i 's/enabled: false/enabled: true/' /var/lib/corium/etc/k0s/k0s.yaml; sync`);
    await node.cut();
    await switchOn();
    await waitForK0s(node);
    expect(await config()).toMatchObject({ state: "pending", reasons: [{ code: "document-edited" }] });
    expect(await run("systemctl list-unit-files corium-upgrade.timer --no-legend || true")).toBe("");
    const renders = async (): Promise<readonly string[]> => {
      const listed = await operator.must(["operations", "node1", "--output", "json"], 60_000);
      const { operations } = JSON.parse(listed) as { readonly operations: readonly Operation[] };
      return operations.filter(({ kind }) => kind === "render").map(({ phase }) => phase);
    };
    expect(await renders()).toEqual(["succeeded"]);
    expect(await run("cat /etc/k0s/k0s.yaml")).not.toContain("enabled: true");
    expect(await run("cat /var/lib/corium/by-hand/*")).toContain("enabled: true");
    await run("systemctl restart corium-apid");
    await until("the API again", () => operator.status("node1"));
    expect(await renders()).toEqual(["succeeded"]);
    await run("sed -i '/^upgrades/d' /etc/corium/config.yaml");
    await until("in sync", async () => (await config()).state === "in-sync");
  }, 2_000_000);

  test("a hand-edited k0s.yaml is reported as drift with a diff; the next apply replaces it and keeps a copy", async () => {
    await run("sed -i 's/enabled: false/enabled: true/' /etc/k0s/k0s.yaml");
    const { state, reasons } = await config();
    expect([state, reasons.map(({ path }) => path)]).toEqual(["drifted", ["/etc/k0s/k0s.yaml"]]);
    expect(reasons[0]?.diff).toContain("+    enabled: true");
    const edited = await run("sha256sum </etc/k0s/k0s.yaml");
    const applied = await operator.must(applyArgv("addon.yaml", withAddon), SLOW_MS);
    expect(applied).toMatch(/k0s\.yaml.*by hand/);
    const copies = await run("find /var/lib/corium/undo -type f -exec sha256sum {} +");
    expect(copies).toContain(edited.split(" ")[0] ?? "none");
    expect(await run("cat /etc/k0s/k0s.yaml")).not.toContain("enabled: true");
    expect(await config()).toMatchObject({ state: "in-sync" });
  }, 2_000_000);

  test("an add-on can leave the document only after it is uninstalled", async () => {
    const early = await operator.cctl(applyArgv("dropped.yaml", base), SLOW_MS);
    expect([early.exitCode, early.stderr.includes("kubectl delete chart")]).toEqual([1, true]);
    await run("k0s kubectl delete chart -n kube-system k0s-addon-chart-hello");
    const dropped = await operator.must(applyArgv("dropped.yaml", base), SLOW_MS);
    expect(dropped).toContain("applied: restarted k0scontroller");
    expect(await run("cat /etc/k0s/k0s.yaml")).not.toContain("hello");
  }, 2_000_000);
});

describe("a change that needs confirmation", () => {
  test("is rolled back if not confirmed in time, and k0s restarts with the old files", async () => {
    const before = await snapshotState();
    const output = await operator.must(applyArgv("addon.yaml", withAddon, "--confirm-within", "20s"), SLOW_MS);
    expect(output).toMatch(/rolls back in 20s unless you confirm it: cctl confirm node1 \w+/);
    const { failureReason } = await waitForApplyPhase("rolled-back");
    expect(failureReason).toContain("confirm");
    expect(await snapshotState()).toEqual(before);
    expect(await readUnitRunState(node.shell, K0S_UNIT)).toMatchObject({ activeState: "active" });
    expect(await config()).toMatchObject({ state: "in-sync" });
  }, 2_000_000);

  test("keeps waiting if the daemon is killed, and is then kept if confirmed or rolled back if not", async () => {
    await operator.must(applyArgv("timer.yaml", withTimer, "--confirm-within", "1h"), SLOW_MS);
    await run("systemctl kill -s KILL corium-apid");
    await until("the API again", () => operator.status("node1"));
    expect((await lastApply())?.phase).toBe("awaiting-confirmation");
    expect(await config()).toMatchObject({ state: "pending", reasons: [{ code: "awaiting-confirmation" }] });
    expect(await operator.must(["confirm", "node1"], SLOW_MS)).toContain("confirmed: nothing restarted");
    expect((await lastApply())?.phase).toBe("succeeded");
    expect(await run("cat /etc/corium/config.yaml")).toBe(withTimer.trimEnd());

    const before = await snapshotState();
    await operator.must(applyArgv("base.yaml", base, "--confirm-within", "30s"), SLOW_MS);
    await run("systemctl kill -s KILL corium-apid");
    await waitForApplyPhase("rolled-back");
    expect(await snapshotState()).toEqual(before);
    expect(await run("systemctl is-active corium-upgrade.timer")).toBe("active");
  }, 2_000_000);

  test("is rolled back before k0s starts on the boot after a power loss", async () => {
    const before = await snapshotState();
    const k0s = await run("sha256sum </etc/k0s/k0s.yaml");
    await operator.must(applyArgv("addon.yaml", `${withTimer}${HELLO_ADDON_YAML}`, "--confirm-within", "1h"), SLOW_MS);
    expect(await run("sha256sum </etc/k0s/k0s.yaml")).not.toBe(k0s);
    await node.cut();
    await switchOn();
    await waitForK0s(node);
    expect(await waitForApplyPhase("rolled-back")).toMatchObject({ kind: "apply" });
    expect(await snapshotState()).toEqual(before);
    await until("it is uninstalled", async () => (await run("k0s kubectl get charts -n kube-system -o name")) === "");
  }, 2_000_000);

  test("to a new operator CA is rolled back unless a certificate of that CA confirms it", async () => {
    const ca = readFileSync(join(other.directory, "store", "operator-ca.pem"), "utf8");
    const indented = ca.trimEnd().replaceAll("\n", "\n    ");
    const withNewCa = withTimer.replace(
      "api: { enabled: true }",
      `api:\n  enabled: true\n  operatorCA: |\n    ${indented}`,
    );
    const alone = await operator.cctl(applyArgv("new-ca.yaml", withNewCa), SLOW_MS);
    expect([alone.exitCode, alone.stderr.includes("could lock you out; nothing was changed")]).toEqual([1, true]);
    await operator.must(applyArgv("new-ca.yaml", withNewCa, "--confirm-within", "20s"), SLOW_MS);
    await waitForApplyPhase("rolled-back");

    await operator.must(applyArgv("new-ca.yaml", withNewCa, "--confirm-within", "1h"), SLOW_MS);
    const own = await operator.cctl(["confirm", "node1"], SLOW_MS);
    expect([own.exitCode, own.stderr.includes("a certificate from the new operator CA")]).toEqual([1, true]);
    // Reuses the fingerprint that the first operator pinned.
    const known = readFileSync(join(operator.directory, "store", "config.yaml"), "utf8");
    const pinned = /SHA256:[A-Za-z0-9+/]{43}/.exec(known)?.[0] ?? "";
    await other.must(["trust", `127.0.0.1:${node.port}`, "--fingerprint", pinned, "--name", "node1"], SLOW_MS);
    expect(await other.must(["confirm", "node1"], SLOW_MS)).toContain("confirmed: nothing restarted");
    expect((await operator.cctl(["health", "node1"], SLOW_MS)).exitCode).toBe(4);
    expect(await waitUntilHealthy()).toContain("ok");
  }, 2_000_000);

  test("that turns the API off is rolled back unless confirmed; if confirmed, k0s keeps running", async () => {
    const off = withTimer.replace("enabled: true", "enabled: false");
    writeFileSync(join(other.directory, "off.yaml"), off);
    const argv = ["apply", "node1", "--file", "off.yaml", "--yes", "--confirm-within"];
    await other.must([...argv, "20s"], SLOW_MS);
    await until("taken back", async () => {
      const listed = await other.cctl(["operations", "node1", "--output", "json"], 60_000);
      if (listed.exitCode !== 0) return false;
      const { operations } = JSON.parse(listed.stdout) as { readonly operations: readonly Operation[] };
      return operations.find(({ kind }) => kind === "apply")?.phase === "rolled-back";
    });
    expect(await waitUntilHealthy()).toContain("ok");
    await other.must([...argv, "1h"], SLOW_MS);
    expect(await other.must(["confirm", "node1"], SLOW_MS)).toContain("is now disabled; only its console is available");
    await run("until [ $(systemctl show -P ActiveState corium-apid) = inactive ]; do sleep 1; done");
    expect(await run("systemctl show -P ExecMainStatus corium-apid")).toBe("78");
    expect(await readUnitRunState(node.shell, K0S_UNIT)).toMatchObject({ activeState: "active" });
  }, 2_000_000);
});
