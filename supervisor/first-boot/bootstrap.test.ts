import { describe, expect, test } from "bun:test";
import type { DocumentSearchResult } from "../../config/sources/source.ts";
import type { FakeHost } from "../../test/support/fake-host.ts";
import { findDocument } from "../../config/sources/find-document.ts";
import { appError } from "../../lib/core/app-error.ts";
import { err, ok } from "../../lib/core/result.ts";
import { MachineDied } from "../../test/support/fake-host.ts";
import { k0sOf } from "../../test/support/fake-k0s.ts";
import { getRecordedInventory } from "../../test/machines/machines.ts";
import { runBootstrap } from "./bootstrap.ts";
import { readWipeOwnConsent, recordWipeOwnConsent } from "../node/storage/wipe-own-consent.ts";
import {
  firstBootPaths,
  RAID_NODE_DOCUMENT,
  withEnableSymlinks,
  createFirstBootMachine,
  createFakeBootstrapServices,
  readFakeBootstrapStatus,
  snapshotNodeState,
  powerOnFirstBootMachine,
} from "../../test/support/first-boot.ts";
import { sha256Of } from "../../lib/core/sha256.ts";

describe("first boot", () => {
  test("turns a document into a running node and records its steps in order", async () => {
    const node = createFirstBootMachine(RAID_NODE_DOCUMENT);
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
    const [operation] = node.state.operations.list();
    expect(operation).toMatchObject({ kind: "bootstrap", phase: "succeeded", requester: { kind: "document" } });
    expect(operation?.steps.map(({ id }) => id)).toEqual([
      "clock",
      "firewall",
      "hostname",
      "raid:data:create",
      "raid:data:config",
      "raid:data:filesystem",
      "mount:data",
      "datastore",
      "kubelet",
      "api-server",
      "k0s:config",
      "k0s:install",
      "k0s:start",
      "k0s:ready",
      "encrypt-secrets",
      "timers",
      "baseline",
      "marker",
    ]);
    expect(operation?.message).toBeUndefined();
    expect(node.state.baseline.get()).toMatchObject({ hostname: "corium-01234567", k0sVersion: "v1.36.3+k0s.2" });
    expect(node.host.text("/etc/hostname")).toBe("corium-01234567\n");
    expect(node.state.owned.list()).toMatchObject([{ kind: "raid", name: "data" }]);
    expect(readFakeBootstrapStatus(node)).toMatchObject({ state: "done" });
    const calls = node.host.calls.length;
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
    expect(node.host.calls.slice(calls).filter((call) => call.startsWith("exec"))).toEqual([]);
  });

  test("refuses to create a cluster that already exists and suggests a join token", async () => {
    const founding = `role: controller+worker
cluster: {name: harbour, endpoint: 192.168.1.50}
ha: {enabled: true, virtualIP: 192.168.1.50/24, interface: eth0, authPass: x}
`;
    const node = createFirstBootMachine(founding);
    node.host.setHttp(async ({ url }) =>
      url.startsWith("https://192.168.1.50:6443/")
        ? ok({ status: 401, body: new Uint8Array(), url })
        : err(appError("refused", "connection refused")),
    );
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
    const shown = JSON.stringify(readFakeBootstrapStatus(node));
    expect(shown).toContain("this cluster already exists: got a response from 192.168.1.50:6443");
    expect(shown).toContain("give this node a join token");
    const changes = node.host.calls.filter((call) =>
      /^(exec (hostname|k0s install|storage)|systemd\.(start|enable))/.test(call),
    );
    expect(changes).toEqual([]);
    expect(node.host.text("/etc/k0s/k0s.yaml")).toBeUndefined();
  });

  test("reaches the same end state after a power loss at any call", async () => {
    const reference = createFirstBootMachine(RAID_NODE_DOCUMENT);
    await runBootstrap(createFakeBootstrapServices(reference));
    const expected = snapshotNodeState(reference);
    // From now on the Node object is expected, but it is not reported missing until it has been seen once.
    expect(reference.state.meta.get("node-seen")).toBe("no");
    const total = reference.host.calls.length;
    expect(total).toBeGreaterThan(60);
    for (let call = 1; call <= total; call++) {
      for (const when of ["before", "after"] as const) {
        const node = createFirstBootMachine(RAID_NODE_DOCUMENT);
        node.host.dieAt(call, when);
        let isDead = false;
        try {
          await runBootstrap(createFakeBootstrapServices(node));
        } catch (error) {
          if (!(error instanceof MachineDied)) throw error;
          isDead = true;
        }
        if (!isDead) continue;
        powerOnFirstBootMachine(node);
        const status = await runBootstrap(createFakeBootstrapServices(node));
        expect({ call, when, status, error: readFakeBootstrapStatus(node)?.error }).toEqual({
          call,
          when,
          status: 0,
          error: undefined,
        });
        // Mounts are systemd units, so systemd restores them without Corium once the unit files are persisted.
        expect({ call, when, node: snapshotNodeState(node) }).toEqual({ call, when, node: expected });
        expect(node.state.meta.get("node-seen")).toBe("no");
        expect(new Set(node.destroyed)).toEqual(new Set(["A", "B"]));
      }
    }
    // This timeout only catches hangs. It is generous because a loaded machine is many times slower.
  }, 300_000);

  test("recognizes its own k0s data after a power loss once k0s ran and another early in the next boot", async () => {
    const node = createFirstBootMachine("role: single\n");
    const step = node.state.operations.step.bind(node.state.operations);
    for (const failAtStep of ["k0s:ready", "clock"]) {
      const failingStep: typeof step = (id, stepRecord, atMs) => {
        if (stepRecord.id === failAtStep) throw new Error("power cut");
        step(id, stepRecord, atMs);
      };
      const usual = createFakeBootstrapServices(node);
      const state = { ...usual.state, operations: { ...usual.state.operations, step: failingStep } };
      await expect(runBootstrap({ ...usual, state })).rejects.toThrow("power cut");
      powerOnFirstBootMachine(node);
      node.host.put("/var/lib/k0s/kubelet.conf", "its own");
    }
    expect([await runBootstrap(createFakeBootstrapServices(node)), readFakeBootstrapStatus(node)?.error]).toEqual([
      0,
      undefined,
    ]);
  });

  test("consumes the --wipe-own consent once storage is set up and records an event", async () => {
    const node = createFirstBootMachine(RAID_NODE_DOCUMENT);
    recordWipeOwnConsent(node.state, { atMs: 1, by: "operator ann" });
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
    expect(readWipeOwnConsent(node.state)).toBeUndefined();
    const kinds = node.state.events.last(50).map(({ kind }) => kind);
    expect(kinds.filter((kind) => kind.startsWith("wipe-own"))).toEqual(["wipe-own-given", "wipe-own-spent"]);
  });

  test("stays claimable, changes nothing and reports idle when there is no document", async () => {
    const node = createFirstBootMachine(undefined);
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
    expect(readFakeBootstrapStatus(node)).toMatchObject({ state: "idle" });
    expect(node.state.operations.list()).toEqual([]);
  });

  test("changes nothing for an invalid document and shows every problem with its location", async () => {
    const node = createFirstBootMachine("role: single\nnode: {name: Bad_Name}\nstorage: {type: nfs}\n");
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
    const error = readFakeBootstrapStatus(node)?.error?.join("\n") ?? "";
    expect(error).toContain("node.name");
    expect(error).toContain("storage.type");
    expect(error).toContain("/usr/share/corium/config.yaml:2:");
    expect(node.state.events.last()).toMatchObject([{ kind: "bootstrap-failed", severity: "error" }]);
    expect(node.destroyed).toEqual([]);
  });

  test("reports a YAML syntax error with line and column and changes nothing", async () => {
    const node = createFirstBootMachine("role: single\nnode:\n\tname: a\n");
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
    expect(readFakeBootstrapStatus(node)?.state).toBe("failed");
    const error = readFakeBootstrapStatus(node)?.error?.join("\n") ?? "";
    expect(error).toContain("/usr/share/corium/config.yaml:3:1");
    expect(error).toContain("a tab is used for indentation");
    expect(node.host.text("/etc/hostname")).toBeUndefined();
    expect(node.state.operations.list()).toEqual([]);
  });

  test("warns about cloud-config keys that it ignores", async () => {
    const node = createFirstBootMachine("#cloud-config\nusers: []\nwrite_files: []\ncorium:\n  role: single\n");
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
    expect(readFakeBootstrapStatus(node)?.warnings?.join("\n")).toContain(
      "/usr/share/corium/config.yaml:2:1: warning: keys outside corium: are ignored (no cloud-init in this image): users, write_files",
    );
  });

  test("stops before any change if a disk holds data, reports it on the console, and continues once that is fixed", async () => {
    const node = createFirstBootMachine(RAID_NODE_DOCUMENT);
    const foreign = getRecordedInventory("old-ext4-on-a-member");
    expect(await runBootstrap(createFakeBootstrapServices(node, { readInventory: async () => ok(foreign) }))).toBe(1);
    expect(readFakeBootstrapStatus(node)?.error?.join("\n")).toContain("contains data: ext4");
    expect(node.state.operations.list()).toMatchObject([{ phase: "failed" }]);
    expect(node.host.text("/etc/hostname")).toBeUndefined();
    expect(node.destroyed).toEqual([]);
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  });

  test("removes the manifests that an earlier failed document wrote", async () => {
    const stack = (name: string): string =>
      `role: single\nmanifests:\n  - name: ${name}\n    files: [{ name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}" }]\n`;
    const node = createFirstBootMachine(stack("old"));
    const unwritablePath = "/etc/k0s/k0s.yaml";
    const host: FakeHost = {
      ...withEnableSymlinks(node.host),
      files: {
        ...node.host.files,
        write: async (path, ...more) =>
          path === unwritablePath ? err(appError("ENOSPC", "no space is left")) : node.host.files.write(path, ...more),
      },
    };
    expect(await runBootstrap(createFakeBootstrapServices(node, { host }))).toBe(1);
    expect(node.host.text("/var/lib/k0s/manifests/old/a.yaml")).toContain("Namespace");
    node.host.put(firstBootPaths.config, stack("new"));
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
    expect(node.host.text("/var/lib/k0s/manifests/old/a.yaml")).toBeUndefined();
    expect(node.host.text("/var/lib/k0s/manifests/new/a.yaml")).toContain("Namespace");
    expect(node.state.operations.list()[0]?.steps.map(({ id }) => id)).toContain("earlier");
  });

  test("waits to be claimed and then reads the document that came with the claim", async () => {
    const node = createFirstBootMachine("role: single\napi: {enabled: true}\nnode: {name: old}\n");
    let polls = 0;
    const host: FakeHost = {
      ...withEnableSymlinks(node.host),
      clock: {
        ...node.host.clock,
        sleep: async (ms, signal) => {
          await node.host.clock.sleep(ms, signal);
          polls += 1;
          if (polls !== 3) return;
          expect(readFakeBootstrapStatus(node)).toMatchObject({ state: "waiting", message: "waiting to be claimed" });
          expect(node.host.text("/etc/hostname")).toBeUndefined();
          node.host.put(firstBootPaths.config, "role: single\napi: {enabled: true}\nnode: {name: fresh}\n");
          node.state.claim.record({ operatorCA: "x", fingerprint: "SHA256:x", atMs: 1, by: "enroll" });
        },
      },
    };
    expect(await runBootstrap(createFakeBootstrapServices(node, { host }))).toBe(0);
    expect(polls).toBeGreaterThanOrEqual(3);
    expect(node.state.baseline.get()?.hostname).toBe("fresh");
  });

  test("does not wait if the node is already claimed", async () => {
    const node = createFirstBootMachine("role: single\napi: {enabled: true}\n");
    node.state.claim.record({ operatorCA: "x", fingerprint: "SHA256:x", atMs: 1, by: "enroll" });
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  });

  test("fails on an unreadable document after the claim instead of falling back to the older one", async () => {
    const node = createFirstBootMachine("role: single\napi: {enabled: true}\nnode: {name: old}\n");
    node.host.put(firstBootPaths.config, "role: [");
    node.state.claim.record({ operatorCA: "x", fingerprint: "SHA256:x", atMs: 1, by: "enroll" });
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
    expect(node.host.text("/etc/hostname")).toBeUndefined();
  });

  test("keeps retrying an unreachable document URL", async () => {
    const node = createFirstBootMachine(undefined);
    let tries = 0;
    const find = async (): Promise<DocumentSearchResult> => {
      tries += 1;
      if (tries < 5)
        return {
          kind: "failed",
          error: { code: "refused", message: "connection refused" },
          retryable: true,
          notes: [],
        };
      const text = "role: single\n";
      const sha256 = sha256Of(text);
      return { kind: "found", text, origin: "corium.config=https://x/", sha256, pinned: false, notes: [] };
    };
    expect(await runBootstrap(createFakeBootstrapServices(node, { findDocument: find }))).toBe(0);
    expect(tries).toBe(5);
  });

  test("takes the document from a seed on first boot and ignores seeds once the node is in service", async () => {
    const node = createFirstBootMachine(undefined);
    const text = "role: single\nnode: {name: seeded}\n";
    const file = { origin: "config.yaml on /dev/sdb1 (CORIUM)", isOurs: true, content: ok(Buffer.from(text)) };
    const readSeeds = async () => ok({ files: [file], notes: [] });
    const find = (): Promise<DocumentSearchResult> =>
      findDocument(node.host, { paths: firstBootPaths, cmdline: "", readSeeds });
    expect(await runBootstrap(createFakeBootstrapServices(node, { findDocument: find }))).toBe(0);
    expect(node.state.baseline.get()?.document).toMatchObject({ origin: file.origin, text });
    const gone = (): Promise<DocumentSearchResult> => Promise.reject(new Error("a node in service looked for a seed"));
    expect(await runBootstrap(createFakeBootstrapServices(node, { findDocument: gone }))).toBe(0);
    expect(node.state.baseline.get()?.document.text).toBe(text);
  });

  test("fails with the last log lines of a crash-looping unit, and a retry does not wipe the disks again", async () => {
    const node = createFirstBootMachine(RAID_NODE_DOCUMENT);
    const k0s = k0sOf(node.host);
    k0s.poison = "corium";
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
    expect(readFakeBootstrapStatus(node)?.error?.join("\n")).toContain("APIServer health-check timed out");
    const destroyed = node.destroyed.length;
    delete k0s.poison;
    const unit = node.host.unitTable.get("k0scontroller.service");
    if (unit !== undefined) unit.restarts = 0;
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
    expect(node.destroyed.length).toBe(destroyed);
    expect(node.state.operations.list().map(({ phase }) => phase)).toEqual(["succeeded", "failed"]);
  });

  test("never leaks a document secret into the operation, the status, an event or a command line", async () => {
    const document = `role: controller
cluster: {endpoint: 192.168.1.50}
ha: {enabled: true, virtualIP: 192.168.1.50/24, interface: eth0, authPass: s3cr3t!!}
`;
    const node = createFirstBootMachine(document);
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
    const recorded = JSON.stringify([
      node.state.operations.list(),
      node.state.events.last(),
      node.state.journal.intents(),
      node.host.calls,
    ]);
    expect(recorded + (node.host.text("/run/corium/bootstrap.json") ?? "")).not.toContain("s3cr3t!!");
    expect(node.host.text("/etc/k0s/k0s.yaml")).toContain("s3cr3t!!");
  });
});
