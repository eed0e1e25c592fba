import { describe, expect, test } from "bun:test";
import type { Document } from "../config/document.ts";
import { fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { appError } from "../lib/core/app-error.ts";
import { err, ok } from "../lib/core/result.ts";
import { Secret } from "../lib/core/secret.ts";
import { fillK0sSecrets } from "../k0s/fill.ts";
import { renderNodeConfig } from "../render/node-config.ts";
import { withDocumentOverrides, makeDocument } from "../test/support/document-fixture.ts";
import { fakeHost, type FakeHost, MachineDied } from "../test/support/fake-host.ts";
import { type FakeK0s, fakeK0s } from "../test/support/fake-k0s.ts";
import { applyDocument, type ApplyDocumentResult, type ApplyDocumentDependencies } from "./apply-document.ts";
import { finishRecordedApply } from "./config-file.ts";
import { planApply } from "./plan.ts";
import { recoverOpenUndoRecords } from "./undo/undo.ts";
import { sha256Of } from "../lib/core/sha256.ts";
import { hostKilledAtCall } from "../test/support/killed-host.ts";

/** These tests simulate one boot for each host call, on a machine that may be busy. */
const MANY_BOOTS_MS = 120_000;

const ingress = { name: "ingress", chart: "oci://registry.example.com/ingress", namespace: "default" };
const stack = (name: string, text = "a") => ({
  name,
  files: [
    {
      name: "ns.yaml",
      content: `{apiVersion: v1, kind: Namespace, metadata: {name: ${name}, labels: {x: ${text}}}}\n`,
    },
  ],
});
/** The VRRP password comes from a file, so the document does not hold its value. */
const ha = { enabled: true, virtualIP: "192.0.2.9/24", authPassFrom: { file: "/run/vrrp" }, unicastPeers: [] };

const before = makeDocument({
  role: "controller",
  ha,
  manifests: [stack("site")],
  upgrades: { automatic: "download", schedule: "daily" },
});
const after = makeDocument({
  role: "controller",
  ha,
  addons: [ingress],
  manifests: [stack("site", "b"), stack("extra")],
  upgrades: { automatic: "none", schedule: "daily" },
});
const text = (document: Document): string => `# ${document.addons.length}\n${JSON.stringify(document)}`;

const node = { hostname: "c1", machineId: "0123456789", addresses: { apiAddress: "192.0.2.2" } };
const secrets = new Map([["ha.authPassFrom", new Secret("ha.authPassFrom", "s3cr3t")]]);

/** A bootstrapped node that runs the `before` document. `recorded` stands for its database. */
class Node {
  readonly fake: FakeHost;
  readonly k0s: FakeK0s;
  recorded = { text: text(before), sha256: sha256Of(text(before)), rendered: {} as Readonly<Record<string, string>> };
  readonly messages: string[] = [];
  readonly steps: string[] = [];

  constructor(k0s: FakeK0s = fakeK0s({ slowness: 0 })) {
    this.k0s = k0s;
    this.fake = fakeHost({ programs: { k0s: k0s.program } });
    for (const rendered of renderNodeConfig({ document: before, ...node }).files) {
      const file = fillK0sSecrets(rendered, secrets);
      if (!file.ok) throw new Error(file.error.message);
      this.fake.put(file.value.path, file.value.content, { mode: file.value.mode });
      // The host's file port also keeps a persistent copy of each file under /etc, so the fixture does the same.
      if (file.value.path.startsWith("/etc/")) {
        this.fake.put(`/var/lib/corium${file.value.path}`, file.value.content, { mode: file.value.mode });
      }
    }
    this.fake.put("/etc/corium/config.yaml", text(before), { mode: 0o600 });
    this.fake.put("/var/lib/corium/etc/corium/config.yaml", text(before), { mode: 0o600 });
    const unit = {
      subState: "running",
      loadState: "loaded",
      isEnabled: true,
      restarts: 0,
      result: "success",
      mainPid: 9,
      journal: [],
    };
    this.fake.unitTable.set("k0scontroller.service", { ...unit, activeState: "active" });
    this.fake.unitTable.set("corium-upgrade.timer", { ...unit, activeState: "active" });
    this.fake.sync();
  }

  ports(host: Host = this.fake): ApplyDocumentDependencies {
    return {
      host,
      paths: { stateDir: "/var/lib/corium", config: "/etc/corium/config.yaml" },
      report: (message) => void this.messages.push(message),
      onStep: ({ id }, state) => void this.steps.push(`${id} ${state}`),
      record: ({ rendered }) => {
        this.recorded = { text: text(after), sha256: sha256Of(text(after)), rendered };
        return ok(undefined);
      },
    };
  }

  apply(
    to: Document = after,
    more: { host?: Host; ports?: Partial<ApplyDocumentDependencies>; from?: Document } = {},
  ): Promise<ApplyDocumentResult> {
    const plan = planApply({ running: more.from ?? before, proposal: to, node, fingerprintKey: "key" });
    const ports = { ...this.ports(more.host), ...more.ports };
    return applyDocument(
      {
        operation: "op1",
        plan,
        proposal: to,
        text: text(to),
        secrets: new Map(),
        rendered: {},
        sourceSha256: sha256Of(text(more.from ?? before)),
        inputsWith: () => ({ inputHash: "x", secretFingerprints: {} }),
      },
      ports,
    );
  }

  async recover(host: Host = this.fake): Promise<readonly { readonly outcome: string }[]> {
    const done = await recoverOpenUndoRecords({
      mountPoints: [],
      host,
      stateDir: "/var/lib/corium",
      isAwaited: () => false,
      isRecorded: (hash) => this.recorded.sha256 === hash,
      finish: (record) => finishRecordedApply(this.ports(host), this.recorded, record),
    });
    if (!done.ok) throw new Error(done.error.message);
    return done.value;
  }

  /** Returns the state that an operator can see, without undo snapshots and files in RAM. */
  shape(): Record<string, unknown> {
    const files = this.fake.paths().filter((path) => !/^\/(?:var\/lib\/corium\/undo|run)\//.test(path));
    const timer = this.fake.unitTable.get("corium-upgrade.timer");
    return {
      files: Object.fromEntries(files.map((path) => [path, this.fake.text(path)])),
      folders: ["site", "extra"].filter((name) => this.fake.paths(`/var/lib/k0s/manifests/${name}/`).length > 0),
      recorded: this.recorded.sha256,
      timer: timer?.isEnabled === true && timer.activeState === "active",
    };
  }
}

const stateBeforeApply = new Node().shape();
const stateAfterApply = await (async () => {
  const done = new Node();
  expect((await done.apply()).status).toBe("reconciled");
  return done.shape();
})();

test("an apply writes the changed files, restarts k0scontroller once, records the baseline and updates config.yaml", async () => {
  const one = new Node();
  expect(await one.apply()).toEqual({
    status: "reconciled",
    restarted: ["k0scontroller"],
    written: [
      "/etc/k0s/k0s.yaml",
      "/etc/systemd/system/corium-upgrade.service",
      "/etc/systemd/system/corium-upgrade.timer",
      "/var/lib/k0s/manifests/extra/ns.yaml",
      "/var/lib/k0s/manifests/site/ns.yaml",
    ],
  });
  expect(one.fake.text("/etc/k0s/k0s.yaml")).toContain("oci://registry.example.com/ingress");
  expect(one.fake.text("/etc/k0s/k0s.yaml")).toContain('authPass: "s3cr3t"');
  expect(one.fake.text("/etc/corium/config.yaml")).toBe(text(after));
  expect(one.fake.calls.filter((call) => call.startsWith("systemd.restart"))).toEqual([
    "systemd.restart k0scontroller.service",
  ]);
  expect(one.fake.text("/etc/systemd/system/corium-upgrade.timer")).toBeUndefined();
  expect(one.recorded.rendered["/etc/k0s/k0s.yaml"]).toBe(sha256Of(one.fake.text("/etc/k0s/k0s.yaml") ?? ""));
  expect(one.steps.filter((line) => line.endsWith("done"))).toEqual([
    "apply:check done",
    "apply:snapshot done",
    "apply:write done",
    "apply:restart:k0scontroller done",
    "apply:record done",
    "apply:charts done",
    "apply:manifests done",
  ]);
});

test("makes no host calls for an unchanged document", async () => {
  const one = new Node();
  expect(await one.apply(before)).toEqual({ status: "unchanged" });
  expect(one.fake.calls).toEqual([]);
});

test("does not restart k0s when only manifests and timers change", async () => {
  const one = new Node();
  const to = {
    ...before,
    manifests: [stack("site", "b")],
    upgrades: { automatic: "apply", schedule: "weekly" } as const,
  };
  expect(await one.apply(to)).toMatchObject({ status: "reconciled", restarted: [] });
  expect(one.fake.calls.filter((call) => /^systemd\..*k0scontroller/.test(call))).toEqual([]);
  expect(one.fake.calls).toContain("systemd.restart corium-upgrade.timer");
});

test("makes no host calls for a refused change", async () => {
  const one = new Node();
  expect((await one.apply(withDocumentOverrides(after, { node: { name: "other" } }))).status).toBe("failed");
  expect(one.fake.calls).toEqual([]);
});

describe("when k0s does not come back", () => {
  test("restores the files, restarts k0s with them and reports its last log message", async () => {
    const one = new Node(fakeK0s({ slowness: 0, poison: "ingress" }));
    const outcome = await one.apply();
    expect(outcome.status).toBe("rolled-back");
    expect(outcome).toMatchObject({
      error: {
        message:
          "k0scontroller is in a crash loop: failed to start controller node components: APIServer health-check timed out",
      },
    });
    expect(one.shape()).toEqual(stateBeforeApply);
    expect(one.fake.calls.filter((call) => call === "systemd.restart k0scontroller.service")).toHaveLength(2);
    expect(await one.recover()).toEqual([]);
  });

  test("completes the rollback even if a restored timer fails to start", async () => {
    const one = new Node(fakeK0s({ slowness: 0, poison: "ingress" }));
    const timer = one.fake.unitTable.get("corium-upgrade.timer");
    if (timer === undefined) throw new Error("no timer");
    let starts = 0;
    // The timer starts with the new schedule and fails to start with the old one.
    timer.onStart = () => (++starts > 1 ? err(appError("systemd", "bad unit file setting")) : ok(undefined));
    const proposal = { ...after, upgrades: { automatic: "apply", schedule: "Sat 05:00" } as const };
    expect((await one.apply(proposal)).status).toBe("rolled-back");
    expect(starts).toBe(2);
  });

  test("removes a new timer and a new stack, but keeps the stack's directory until its objects are deleted", async () => {
    const one = new Node(fakeK0s({ slowness: 0, poison: "ingress" }));
    one.fake.unitTable.delete("corium-upgrade.timer");
    for (const unit of ["service", "timer"]) {
      one.fake.drop(`/etc/systemd/system/corium-upgrade.${unit}`);
      one.fake.drop(`/var/lib/corium/etc/systemd/system/corium-upgrade.${unit}`);
    }
    const baseline = { ...before, upgrades: { automatic: "none", schedule: "daily" } as const };
    const proposal = { ...after, upgrades: { automatic: "apply", schedule: "daily" } as const };
    const originalState = one.shape();
    expect((await one.apply(proposal, { from: baseline })).status).toBe("rolled-back");
    expect(one.shape()).toEqual(originalState);
    expect(one.fake.calls).toContain("systemd.enable corium-upgrade.timer");
    expect(one.fake.unitTable.get("corium-upgrade.timer")).toMatchObject({ isEnabled: false, activeState: "inactive" });
    // Without the directory, k0s would leave the stack's objects in the cluster forever.
    expect(one.fake.calls).toContain("files.remove /var/lib/k0s/manifests/extra/ns.yaml");
    expect(one.fake.calls).not.toContain("files.remove /var/lib/k0s/manifests/extra");
  });

  test("changes nothing and leaves k0s running if k0s rejects the config", async () => {
    const one = new Node(fakeK0s({ slowness: 0, invalid: "ingress" }));
    expect(await one.apply()).toMatchObject({ status: "failed", error: { code: "k0s-config" } });
    expect(one.shape()).toEqual(stateBeforeApply);
    expect(one.fake.calls.some((call) => call.startsWith("systemd."))).toBe(false);
  });

  test("rolls everything back if the baseline cannot be recorded", async () => {
    const one = new Node();
    const outcome = await one.apply(after, { ports: { record: () => fail("state", "the disk is full") } });
    expect(outcome).toMatchObject({ status: "rolled-back", error: { message: "the disk is full" } });
    expect(one.shape()).toEqual(stateBeforeApply);
  });
});

describe("when the disk is full during a rollback", () => {
  /** After `fill` is called, writes fail until space is freed after the given time. */
  function hostWithFullDisk(one: Node, freeSpaceAfterMs: number): { readonly host: Host; readonly fill: () => void } {
    let untilMs = 0;
    const { fake } = one;
    const write: Host["files"]["write"] = async (...given) =>
      fake.clock.monotonicMs() < untilMs ? fail("ENOSPC", "no space is left") : fake.files.write(...given);
    const fill = (): void => {
      untilMs = fake.clock.monotonicMs() + freeSpaceAfterMs;
    };
    return { host: { ...fake, files: { ...fake.files, write } }, fill };
  }
  async function applyWithFullDisk(one: Node, freeSpaceAfterMs: number): Promise<ApplyDocumentResult> {
    const { host, fill } = hostWithFullDisk(one, freeSpaceAfterMs);
    const record: ApplyDocumentDependencies["record"] = () => {
      fill();
      return fail("state", "the disk is full");
    };
    return one.apply(after, { host, ports: { record } });
  }

  test("retries the rollback until there is free space", async () => {
    const one = new Node();
    expect(await applyWithFullDisk(one, 90_000)).toMatchObject({
      status: "rolled-back",
      error: { message: "the disk is full" },
    });
    expect(one.shape()).toEqual(stateBeforeApply);
    expect(one.messages).toContain("failed to restore the previous files, retrying: no space is left");
    expect(await one.recover()).toEqual([]);
  });

  test("ends the operation if the disk stays full, and rolls back at the next start", async () => {
    const one = new Node();
    const outcome = await applyWithFullDisk(one, 24 * 3600_000);
    expect(outcome).toMatchObject({ status: "stuck", error: { cause: { message: "no space is left" } } });
    expect(one.shape()).not.toEqual(stateBeforeApply);
    expect(await one.recover()).toEqual([expect.objectContaining({ outcome: "undone" })]);
    expect(one.shape()).toEqual(stateBeforeApply);
  });
});

test("fails before replacing anything if a file cannot be saved in the snapshot", async () => {
  const one = new Node();
  one.fake.drop("/var/lib/k0s/manifests/site/ns.yaml");
  one.fake.put("/var/lib/k0s/manifests/site/ns.yaml/inside", "x");
  expect((await one.apply()).status).toBe("failed");
  expect(one.fake.text("/etc/k0s/k0s.yaml")).not.toContain("ingress");
});

test("keeps the three newest finished undo snapshots", async () => {
  const one = new Node();
  for (let count = 0; count < 5; count += 1) {
    one.fake.setNow(Date.UTC(2026, 1, 1 + count));
    one.fake.put(
      `/var/lib/corium/undo/old${count}/record.json`,
      JSON.stringify({ operation: `old${count}`, atMs: count, state: "applied", files: [] }),
    );
  }
  await one.apply();
  const left = new Set(one.fake.paths("/var/lib/corium/undo/").map((path) => path.split("/")[5]));
  expect(left).toEqual(new Set(["old3", "old4", "op1"]));
});

describe("helm", () => {
  const single = (more: Partial<Document> = {}) => makeDocument({ role: "single", ...more });

  test("an apply finishes when the release is installed", async () => {
    const one = new Node();
    expect(await one.apply(single({ addons: [ingress] }), { from: single() })).toMatchObject({ status: "reconciled" });
    expect(one.steps.at(-1)).toBe("apply:charts done");
    expect(one.fake.calls.filter((call) => call.includes("get charts.helm.k0sproject.io")).length).toBeGreaterThan(1);
  });

  test("waits for a pending Helm upgrade before restarting k0s", async () => {
    const one = new Node();
    let pollCount = 0;
    one.k0s.on("kubectl get secrets", () => {
      if ((pollCount += 1) === 3) one.k0s.charts.pending.clear();
    });
    const from = single({ addons: [{ ...ingress, version: "1.0.0" }] });
    expect(await one.apply(from, { from: single() })).toMatchObject({ status: "reconciled" });
    one.k0s.charts.pending.set("default ingress 2", one.fake.clock.nowMs());
    pollCount = 0;
    const earlier = one.fake.calls.length;
    const to = single({ addons: [{ ...ingress, version: "1.1.0" }] });
    expect(await one.apply(to, { from })).toMatchObject({ status: "reconciled" });
    const calls = one.fake.calls.slice(earlier);
    const restart = calls.indexOf("systemd.restart k0scontroller.service");
    expect(calls.slice(0, restart).filter((call) => call.includes("get secrets"))).toHaveLength(3);
    expect(one.messages).toContain(
      "waiting for helm to finish before k0s restarts (up to two minutes): helm is upgrading ingress",
    );
  });

  test("reports Helm's error for a failing chart and rolls nothing back", async () => {
    const k0s = fakeK0s({ slowness: 0 });
    k0s.badChart = "ingress";
    const one = new Node(k0s);
    const outcome = await one.apply(single({ addons: [ingress] }), { from: single() });
    expect(outcome).toMatchObject({
      status: "chart-failed",
      error: { message: "chart ingress failed: can't locate chart" },
    });
    expect(one.fake.text("/etc/k0s/k0s.yaml")).toContain("oci://registry.example.com/ingress");
    expect(await one.recover()).toEqual([]);
  });

  test("does not wait for a release when only a repository URL changes", () => {
    const from = (url: string) =>
      single({ addons: [{ ...ingress, chart: "in/ingress", repository: { name: "in", url } }] });
    const plan = planApply({
      running: from("https://a.example.com"),
      proposal: from("https://b.example.com"),
      node,
      fingerprintKey: "k",
    });
    expect(plan).toMatchObject({ restarts: ["k0scontroller"], charts: [] });
  });
});

describe("a crash at any host call leaves the node in either the old or the new state", () => {
  for (const when of ["before", "after"] as const) {
    test(
      `power lost ${when} the call`,
      async () => {
        for (let at = 1; ; at += 1) {
          const one = new Node();
          one.fake.dieAt(at, when);
          let hasCompleted = true;
          await one.apply().catch((error: unknown) => {
            if (!(error instanceof MachineDied)) throw error;
            hasCompleted = false;
          });
          if (!hasCompleted) {
            one.fake.boot();
            await one.recover();
          }
          expect(one.shape()).toEqual(
            one.recorded.sha256 === sha256Of(text(after)) ? stateAfterApply : stateBeforeApply,
          );
          if (hasCompleted) break;
          expect(await one.recover()).toEqual([]);
          expect(at).toBeLessThan(300);
        }
      },
      MANY_BOOTS_MS,
    );
  }

  test(
    "power lost a second time, during the recovery",
    async () => {
      for (let first = 1; ; first += 1) {
        for (let second = 1; ; second += 1) {
          const one = new Node();
          one.fake.dieAt(first, "after");
          const hasCompleted = await one.apply().then(
            () => true,
            () => false,
          );
          if (hasCompleted) return;
          one.fake.boot();
          one.fake.dieAt(second, "after");
          const isRecovered = await one.recover().then(
            () => true,
            () => false,
          );
          if (!isRecovered) {
            one.fake.boot();
            await one.recover();
          }
          expect(one.shape()).toEqual(
            one.recorded.sha256 === sha256Of(text(after)) ? stateAfterApply : stateBeforeApply,
          );
          if (isRecovered) break;
        }
      }
    },
    MANY_BOOTS_MS,
  );

  test(
    "the process is killed while k0s keeps running",
    async () => {
      for (let at = 1; ; at += 1) {
        const one = new Node();
        let hasCompleted = true;
        await one.apply(after, { host: hostKilledAtCall(one.fake, at) }).catch(() => (hasCompleted = false));
        if (!hasCompleted) await one.recover();
        expect(one.shape()).toEqual(one.recorded.sha256 === sha256Of(text(after)) ? stateAfterApply : stateBeforeApply);
        expect(one.fake.unitTable.get("k0scontroller.service")?.activeState).toBe("active");
        if (hasCompleted) break;
      }
    },
    MANY_BOOTS_MS,
  );
});
