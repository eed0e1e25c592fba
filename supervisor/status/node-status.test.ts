import { findMembershipProblems } from "./membership-status.ts";
import { describe, expect, test } from "bun:test";

import { realRandom } from "../../lib/host/random.ts";
import { ok } from "../../lib/core/result.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import type { OperationKind } from "../../api/records.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { createInMemoryState } from "../../state/open.ts";
import { finishInterruptedOperations } from "../../state/runner.ts";
import type { FakeHostOptions } from "../../test/support/fake-host.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import {
  markBootstrapped,
  createStatusTestHost,
  emptyStatusCollectors,
  statusTestPaths,
  createTestStatusService,
  STATUS_TEST_K0S_VERSION,
} from "../../test/support/status-fixture.ts";
import { createBootstrapControl } from "../node/lifecycle/bootstrap-control.ts";
import { findNodeDocument, readApiAccessSettings } from "../node/document/own-document.ts";
import type { StatusCollectors, NodeStatusDependencies } from "./sources.ts";

describe("status", () => {
  test("reports a fresh machine as in maintenance and omits unknown fields", async () => {
    const node = await createTestStatusService(createInMemoryState(), { boot: { mode: "live" } }).node();
    expect(node).toMatchObject({ phase: "maintenance", bootstrapped: false, config: { state: "unconfigured" } });
    for (const key of ["role", "cluster", "ha", "operation"]) expect(node).not.toHaveProperty(key);
    expect(node.management).toEqual({});
    expect((await createTestStatusService(createInMemoryState()).health()).status).toBe("maintenance");
  });

  test("shares a cached status only with callers that accept its age", async () => {
    let collections = 0;
    const host = createStatusTestHost();
    const hardware = async (): Promise<{ readonly cores: number }> => ({ cores: (collections += 1) });
    const shared = createTestStatusService(createInMemoryState(), {
      host,
      collectors: { ...emptyStatusCollectors, hardware },
    });
    const node = (maxAgeMs?: number) => shared.node(maxAgeMs);
    expect((await node(3_000)).machine?.cores).toBe(1);
    expect((await node(3_000)).machine?.cores).toBe(1);
    expect((await node()).machine?.cores).toBe(2);
    await host.clock.sleep(3_000);
    expect((await node(3_000)).machine?.cores).toBe(3);
  });

  test("reports role, OS, Kubernetes and health of a node in service", async () => {
    const state = createInMemoryState();
    markBootstrapped(state, "role: single\ncluster: {name: shop}\n");
    const host = createStatusTestHost({
      files: { "/etc/corium/config.yaml": "role: single\ncluster: {name: shop}\n" },
    });
    const boot = { mode: "disk", slot: "A", rootHash: "abc" } as const;
    const node = await createTestStatusService(state, { host, boot }).node();
    expect(node).toMatchObject({
      hostname: "n1",
      phase: "in-service",
      role: "single",
      cluster: "shop",
      os: {
        name: "Debian GNU/Linux 13 (trixie)",
        kernel: "6.12.48",
        booted: { slot: "A", version: "1.2.3", digest: "abc" },
      },
      kubernetes: { version: STATUS_TEST_K0S_VERSION, service: "k0scontroller.service", active: true, nodeReady: true },
      health: { verdict: "healthy" },
      config: { state: "in-sync", reasons: [] },
    });
    expect(node.kubernetes).not.toHaveProperty("standIn");
  });

  test("includes the role and arrays if the first boot finishes during the collection", async () => {
    const state = createInMemoryState();
    const array = { name: "data", level: "raid1", state: "healthy", active: 2, expected: 2, members: [] };
    const arrays = async () => {
      if (state.baseline.get() !== undefined) return [array];
      markBootstrapped(state);
      return [];
    };
    const node = await createTestStatusService(state, { collectors: { ...emptyStatusCollectors, arrays } }).node();
    expect([node.phase, node.role, node.storage.arrays]).toEqual(["in-service", "single", [array]]);
  });

  test("flags the k0s simulator", async () => {
    const state = createInMemoryState();
    markBootstrapped(state);
    const node = await createTestStatusService(state, {
      host: createStatusTestHost({ programs: { k0s: fakeK0s({ version: `${STATUS_TEST_K0S_VERSION}-sim` }).program } }),
    }).node();
    expect(node.kubernetes?.standIn).toBe(true);
  });

  test("is degraded for a degraded array or missing mount, and unhealthy for a stopped k0s or lost database", async () => {
    const state = createInMemoryState();
    markBootstrapped(state);
    const array = { name: "data", level: "raid1", state: "degraded", active: 1, expected: 2, members: [] };
    const mount = { path: "/var/lib/k0s", source: "", filesystem: "", mounted: false };
    const collectors: StatusCollectors = {
      ...emptyStatusCollectors,
      arrays: async () => [array],
      mounts: async () => [mount],
    };
    const degraded = await createTestStatusService(state, { collectors }).node();
    expect(degraded.health.verdict).toBe("degraded");
    expect(degraded.health.checks.filter((check) => !check.ok).map(({ name }) => name)).toEqual([
      "array data",
      "mount /var/lib/k0s",
    ]);
    const stopped = createStatusTestHost({ units: { "k0scontroller.service": { activeState: "failed" } } });
    expect((await createTestStatusService(state, { host: stopped }).node()).health.verdict).toBe("unhealthy");
    const lost = createTestStatusService(createInMemoryState(), {
      stateProblem: { code: "state-lost", message: "the database is not there" },
    });
    expect(await lost.node()).toMatchObject({ phase: "degraded", health: { verdict: "unhealthy" } });
    expect((await lost.health()).status).toBe("degraded");
  });

  test("is degraded, with a hint, for a volume that is locked, lacks its disk or has no recovery key", async () => {
    const state = createInMemoryState();
    markBootstrapped(state);
    const volumes = [
      { name: "vault", unlock: "tpm2", state: "locked", hasRecoveryKey: true },
      { name: "attic", unlock: "passphrase", state: "missing" },
      { name: "cellar", unlock: "tpm2", state: "open", hasRecoveryKey: false },
    ] as const;
    const { health, storage } = await createTestStatusService(state, {
      collectors: { ...emptyStatusCollectors, volumes: async () => volumes },
    }).node();
    expect(storage.volumes).toEqual(volumes);
    expect(health.verdict).toBe("degraded");
    expect(health.checks.filter(({ ok: isOk }) => !isOk)).toMatchObject([
      { name: "volume vault", ok: false, message: "locked", fix: "unlock it with `cctl luks unlock NODE vault`" },
      { name: "volume attic", ok: false, message: "the underlying device is missing" },
      { name: "recovery key cellar", code: "volume-key-missing" },
    ]);
    expect((await createTestStatusService(state).node()).storage).not.toHaveProperty("volumes");
  });

  test("reports an interrupted reset, which blocks k0s, but not one that is still running", async () => {
    const state = createInMemoryState();
    markBootstrapped(state, "role: single\n");
    const host = createStatusTestHost({ files: { [statusTestPaths.resetErasing]: "" } });
    const messages = async () => {
      const { health } = await createTestStatusService(state, { host }).node();
      return [health.verdict === "healthy", health.checks.map(({ message }) => message).join("\n")] as const;
    };
    expect(await messages()).toEqual([
      false,
      expect.stringContaining("a reset was interrupted while erasing this node"),
    ]);
    state.operations.begin({ kind: "reset", requester: { kind: "local" }, version: "1", atMs: 1 });
    expect((await messages())[1]).not.toContain("a reset was interrupted");
  });

  test("reports an unreadable recorded document without touching what runs", async () => {
    for (const text of ["role: single\nnode: {name: [", "role: single\nfromTheFuture: true\n"]) {
      const state = createInMemoryState();
      markBootstrapped(state, text);
      const host = createStatusTestHost();
      const { phase, health, kubernetes } = await createTestStatusService(state, { host }).node();
      expect(phase).toBe("degraded");
      expect(health.checks.find(({ name }) => name === "state")?.message).toContain(
        "this release cannot parse the node's stored document",
      );
      expect(kubernetes?.active).toBe(true);
      expect((await createTestStatusService(state, { host }).health()).status).toBe("degraded");
      expect(host.calls.filter((call) => /write|restart|stop|start/.test(call))).toEqual([]);
    }
  });

  test("reports k0s as active even if k0s does not respond in time", async () => {
    const state = createInMemoryState();
    markBootstrapped(state);
    const collectors: StatusCollectors = {
      ...emptyStatusCollectors,
      readiness: () => Promise.reject(new Error("too late")),
    };
    const programs = { k0s: fakeK0s({ on: { "*": { exitCode: null, timedOut: true } } }).program };
    const node = await createTestStatusService(state, { host: createStatusTestHost({ programs }), collectors }).node();
    expect(node.kubernetes).toEqual({
      version: STATUS_TEST_K0S_VERSION,
      service: "k0scontroller.service",
      active: true,
    });
    expect(node.health.verdict).toBe("healthy");
  });

  test("takes node readiness from Kubernetes, and is degraded if it is false or unknown", async () => {
    const state = createInMemoryState();
    markBootstrapped(state);
    const reportFor = async (readiness: Awaited<ReturnType<StatusCollectors["readiness"]>>) => {
      const { kubernetes, health } = await createTestStatusService(state, {
        collectors: { ...emptyStatusCollectors, readiness: async () => readiness },
      }).node();
      const checkMessage = health.checks.find(({ name }) => name === "node")?.message;
      return [kubernetes?.nodeReady, kubernetes?.nodeMessage, health.verdict, checkMessage];
    };
    const why = "cni plugin not initialized";
    expect(await reportFor({ isReady: false, why })).toEqual([false, why, "degraded", `not ready: ${why}`]);
    const unknown = "readiness unknown: no answer";
    expect(await reportFor({ why: "no answer" })).toEqual([undefined, "no answer", "degraded", unknown]);
    expect(await reportFor({ isReady: true })).toEqual([true, undefined, "healthy", undefined]);
  });

  test("omits a failing collector and keeps the others", async () => {
    const collectors: StatusCollectors = {
      ...emptyStatusCollectors,
      overlay: () => Promise.reject(new Error("wg is gone")),
    };
    const node = await createTestStatusService(createInMemoryState(), { collectors }).node();
    expect(node).toMatchObject({ overlay: [], machine: { cores: 2 } });
  });

  test("callers that arrive during a collection share the next one and never get older data", async () => {
    let collections = 0;
    let disk = "old";
    const slow = Promise.withResolvers<undefined>();
    const arrays: StatusCollectors["arrays"] = async () => {
      collections += 1;
      const name = disk;
      if (collections === 1) await slow.promise;
      return [{ name, level: "raid1", state: "healthy", active: 2, expected: 2, members: [] }];
    };
    const one = createTestStatusService(createInMemoryState(), { collectors: { ...emptyStatusCollectors, arrays } });
    const first = one.node();
    await Bun.sleep(1);
    // `cctl disk replace` has finished and requests the status while another collection is running.
    disk = "new";
    const [second, third] = [one.node(), one.node()];
    slow.resolve(undefined);
    const names = await Promise.all(
      [first, second, third].map(async (request) => (await request).storage.arrays[0]?.name),
    );
    expect(names).toEqual(["old", "new", "new"]);
    expect(collections).toBe(2);
    await one.node();
    expect(collections).toBe(3);
  });

  test("reports the running operation and its step", async () => {
    const state = createInMemoryState();
    const started = state.operations.begin({
      kind: "bootstrap",
      requester: { kind: "document" },
      version: "1",
      atMs: 1,
    });
    if (!started.ok) throw new Error("busy");
    state.operations.step(started.value.id, { id: "a", title: "create the array", state: "running" }, 2);
    state.operations.message(started.value.id, "waiting for /dev/md/data", 3);
    expect((await createTestStatusService(state).node()).operation).toEqual({
      id: started.value.id,
      kind: "bootstrap",
      step: "create the array",
      message: "waiting for /dev/md/data",
    });
  });
});

test("expired certificates make a node in service degraded", async () => {
  const authority = await createOperatorCa({ commonName: "ca", nowMs: Date.UTC(2014, 0, 1), random: realRandom });
  const state = createInMemoryState();
  markBootstrapped(state);
  const host = createStatusTestHost({ files: { "/var/lib/k0s/pki/ca.crt": authority.certificate } });
  const { health, certificates } = await createTestStatusService(state, { host }).node();
  expect(health.verdict).toBe("degraded");
  expect(health.checks.find(({ name }) => name === "certificates")?.message).toStartWith(
    "k0s ca: expired on 2024-01-01",
  );
  expect(certificates).toMatchObject([{ name: "k0s ca", path: "/var/lib/k0s/pki/ca.crt", daysLeft: -731 }]);
});

test("a node that has lost its cluster membership is degraded, with a recovery hint", async () => {
  const state = createInMemoryState();
  markBootstrapped(state);
  const healthProblems = () => findMembershipProblems({ is: "deleted", sinceMs: 0, cure: "restart it" });
  const { health } = await createTestStatusService(state, { healthProblems }).node();
  expect(health.verdict).toBe("degraded");
  expect(health.checks.find(({ name }) => name === "cluster")).toMatchObject({
    message: "this node is no longer in the cluster: its Node object was deleted (since 1970-01-01T00:00:00.000Z)",
    fix: "restart it",
  });
});

test("a failing add-on makes a node degraded, and a pending one does not", async () => {
  const state = createInMemoryState();
  markBootstrapped(state);
  const web = { name: "web", state: "failing", problem: "no such chart" } as const;
  const failing = await createTestStatusService(state, { addons: () => [web] }).node();
  expect([failing.health.verdict, failing.addons]).toEqual(["degraded", [web]]);
  expect(failing.health.checks).toContainEqual(
    expect.objectContaining({ name: "add-on web", ok: false, message: "no such chart" }),
  );
  const pending = await createTestStatusService(state, { addons: () => [{ name: "web", state: "pending" }] }).node();
  expect(pending.health.verdict).toBe("healthy");
});

describe("bootstrap control", () => {
  const control = (more: FakeHostOptions = {}) => {
    const host = createStatusTestHost(more);
    return { host, control: createBootstrapControl(host, statusTestPaths) };
  };
  const statusFile = (state: string): Record<string, string> => ({
    "/run/corium/bootstrap.json": JSON.stringify({ state, kind: "bootstrap" }),
  });
  const activating = { "corium-bootstrap.service": { activeState: "activating" } };

  test("treats a bootstrap that has not reported yet as running, and one that died as failed", async () => {
    expect(await control().control.state()).toBe("idle");
    expect(await control({ units: activating }).control.state()).toBe("running");
    expect(await control({ units: activating, files: statusFile("waiting") }).control.state()).toBe("waiting");
    expect(await control({ files: statusFile("running") }).control.state()).toBe("failed");
    expect(await control({ files: statusFile("done") }).control.state()).toBe("done");
  });

  test("waits for a just-started bootstrap to report before treating it as running", async () => {
    const { host, control: silent } = control({ units: activating });
    const sleep = async (ms: number): Promise<void> => {
      await host.clock.sleep(ms);
      if (host.clock.monotonicMs() > 5_000) host.put("/run/corium/bootstrap.json", statusFile("waiting")[path] ?? "");
    };
    const path = "/run/corium/bootstrap.json";
    const patient = createBootstrapControl({ ...host, clock: { ...host.clock, sleep } }, statusTestPaths);
    expect(await patient.settled()).toBe("waiting");
    host.drop(path);
    // A bootstrap that never reports may be working.
    expect(await silent.settled()).toBe("running");
  });

  test("restarts bootstrap unless it is running", async () => {
    const active = control({ units: { "corium-bootstrap.service": { activeState: "active" } } });
    await active.control.startUnlessRunning();
    expect(active.host.calls.filter((call) => /stop|start /.test(call))).toEqual([
      "systemd.stop corium-bootstrap.service",
      "systemd.start corium-bootstrap.service",
    ]);
    const running = control({ units: activating });
    await running.control.startUnlessRunning();
    expect(running.host.calls.filter((call) => /stop|start /.test(call))).toEqual([]);
  });

  test("does not attribute the previous run's status to a restarted bootstrap", async () => {
    const host = createStatusTestHost({
      units: { "corium-bootstrap.service": { activeState: "failed" } },
      files: statusFile("failed"),
    });
    const start = async () => {
      const unit = host.unitTable.get("corium-bootstrap.service");
      if (unit !== undefined) unit.activeState = "activating";
      return ok(undefined);
    };
    const failed = createBootstrapControl({ ...host, systemd: { ...host.systemd, start } }, statusTestPaths);
    expect(await failed.state()).toBe("failed");
    await failed.startUnlessRunning();
    expect(await failed.state()).toBe("running");
  });

  test.each(["idle", "failed"])("restarts a bootstrap that ended %s just as the document arrived", async (end) => {
    const { host, control: late } = control({ units: activating, files: statusFile(end) });
    await late.startUnlessRunning();
    expect(host.calls.filter((call) => call.startsWith("systemd.start"))).toEqual([]);
    const unit = host.unitTable.get("corium-bootstrap.service");
    if (unit !== undefined) unit.activeState = "active";
    await Bun.sleep(10);
    expect(host.calls.filter((call) => call.startsWith("systemd.start"))).toHaveLength(1);
  });
});

describe("API mode from the node's own document", () => {
  const mode = async (text: string | undefined) => {
    const host = fakeHost(text === undefined ? {} : { files: { "/etc/corium/config.yaml": text } });
    return readApiAccessSettings(
      host,
      await findNodeDocument({ host, paths: statusTestPaths, state: createInMemoryState() }),
      {
        isClaimed: false,
      },
    );
  };

  test("uses the local document immediately, without waiting for a lower-priority USB drive", async () => {
    const host = fakeHost({ files: { "/etc/corium/config.yaml": "role: single\napi: {enabled: false}\n" } });
    const readSeeds = () => new Promise<never>(() => undefined);
    const own = await findNodeDocument({ host, paths: statusTestPaths, state: createInMemoryState(), readSeeds });
    expect(own).toMatchObject({ kind: "found", origin: "/etc/corium/config.yaml" });
  });

  test("handles no document, a disabled API, insecure mode and an invalid document", async () => {
    expect(await mode(undefined)).toEqual({ isEnabled: true, isInsecure: false });
    expect(await mode("role: single\napi: {enabled: false}\n")).toMatchObject({ isEnabled: false });
    expect(await mode("role: single\napi: {enabled: true, insecure: true}\n")).toMatchObject({ isInsecure: true });
    expect(await mode("role: king\napi: {enabled: false}\n")).toEqual({ isEnabled: true, isInsecure: false });
  });

  test("reports an unreadable CA as a problem instead of allowing insecure access", async () => {
    const result = await mode("role: single\napi: {enabled: true, operatorCAFrom: {file: /etc/corium/ca.pem}}\n");
    expect(result).toMatchObject({ isInsecure: false, problem: { code: "secret" } });
  });
});

test("closes operations left by a dead process, except a bootstrap or reset that resumes itself", () => {
  const phaseAfterCrash = (kind: OperationKind, isInService: boolean, isResetting = false): string => {
    const state = createInMemoryState();
    if (isInService) state.meta.set("in-service-at-ms", "1");
    const started = state.operations.begin({ kind, requester: { kind: "local" }, version: "1", atMs: 1 });
    if (!started.ok) throw new Error("busy");
    const dead: NodeStateStore = {
      ...state,
      operations: { ...state.operations, abandoned: () => state.operations.list() },
    };
    finishInterruptedOperations(dead, 2, { isResetting });
    return state.operations.get(started.value.id)?.phase ?? "";
  };
  expect(phaseAfterCrash("apply", true)).toBe("failed");
  expect(phaseAfterCrash("reboot", true)).toBe("succeeded");
  expect(phaseAfterCrash("bootstrap", false)).toBe("running");
  expect(phaseAfterCrash("bootstrap", true)).toBe("succeeded");
  // Without its intent file nothing resumes a reset, and it would block every other operation forever.
  expect(phaseAfterCrash("reset", true, true)).toBe("running");
  expect(phaseAfterCrash("reset", true)).toBe("failed");
});

describe("addresses", () => {
  const withAddress = (state: NodeStateStore): void => {
    const baseline = markBootstrapped(state);
    state.baseline.set({ ...baseline, addresses: { apiAddress: "192.0.2.2", nodeIp: "192.0.2.2" } });
  };
  const failedChecksWith = async (
    collectors: Partial<StatusCollectors>,
    more: Partial<NodeStatusDependencies> = {},
  ) => {
    const state = createInMemoryState();
    withAddress(state);
    const result = await createTestStatusService(state, {
      collectors: { ...emptyStatusCollectors, ...collectors },
      ...more,
    }).node();
    return { verdict: result.health.verdict, failed: result.health.checks.filter(({ ok: isOk }) => !isOk) };
  };

  test("reports a lost address and that k0s waits for it", async () => {
    const host = createStatusTestHost({ units: { "k0scontroller.service": { activeState: "inactive" } } });
    const { verdict, failed } = await failedChecksWith({ addresses: async () => ["192.0.2.77"] }, { host });
    expect(verdict).toBe("unhealthy");
    expect(failed.map(({ name }) => name)).toEqual(["k0s", "address"]);
    expect(failed[0]?.message).toContain("it cannot start without 192.0.2.2");
    expect(failed[1]?.message).toContain("this node was bootstrapped with 192.0.2.2");
  });

  test("reports a down overlay as such, not as a lost address", async () => {
    const host = createStatusTestHost({ units: { "k0scontroller.service": { activeState: "inactive" } } });
    const down = [{ name: "wg0", up: false, addresses: ["192.0.2.2/24"], peers: [] }];
    const { failed } = await failedChecksWith({ addresses: async () => [], overlay: async () => down }, { host });
    expect(failed.map(({ name, message }) => [name, message])).toEqual([
      ["k0s", "k0scontroller.service is not active: it cannot start without overlay wg0"],
      ["overlay wg0", "down"],
    ]);
  });

  test("reports nothing when the address is present or cannot be read", async () => {
    expect((await failedChecksWith({ addresses: async () => ["192.0.2.2", "192.0.2.77"] })).failed).toEqual([]);
    expect((await failedChecksWith({ addresses: async () => undefined })).failed).toEqual([]);
  });

  test("is degraded and names both holders when the virtual IP is contested", async () => {
    const ha = { vip: "192.0.2.9", holder: true, others: ["52:54:00:00:00:02"], state: "contested" } as const;
    const addresses = async () => ["192.0.2.2"];
    const { verdict, failed } = await failedChecksWith({ addresses, ha: async () => ha });
    expect(verdict).toBe("degraded");
    expect(failed).toMatchObject([
      {
        name: "virtual address",
        ok: false,
        message: "192.0.2.9 is held by more than one machine: this node and 52:54:00:00:00:02",
      },
    ]);
    const elsewhere = { ...ha, holder: false, state: "elsewhere" } as const;
    expect((await failedChecksWith({ addresses, ha: async () => elsewhere })).failed).toEqual([]);
  });
});
