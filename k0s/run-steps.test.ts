import { describe, expect, test } from "bun:test";
import type { Document } from "../config/document.ts";
import { Secret } from "../lib/core/secret.ts";
import type { StepContext } from "../lib/core/step.ts";
import { fakeHost, type FakeHost, MachineDied } from "../test/support/fake-host.ts";
import { type FakeCluster, NEWER_CLUSTER, ORIGINAL_CLUSTER, serveClusters } from "../test/support/fake-clusters.ts";
import { type FakeK0s, fakeK0s, k0sError } from "../test/support/fake-k0s.ts";
import { withDocumentOverrides, makeDocument } from "../test/support/document-fixture.ts";
import { k0sStepExecutors } from "./run-steps.ts";
import type { K0sStep } from "./model.ts";
import { planK0sSteps } from "./plan.ts";
import { renderK0sConfig } from "./render.ts";
import type { ConfigPartStep } from "../render/part-step.ts";
import { createConfigPartStepExecutor } from "../provision/parts/change.ts";
import { listConfigPartsForFiles, planConfigPartStep } from "../render/parts.ts";

const UNIT = "/etc/systemd/system/k0scontroller.service";
const PERSISTENT_UNITS = "/var/lib/corium/etc/systemd/system";

const stack = { name: "site", files: [{ name: "ns.yaml", content: "apiVersion: v1\nkind: Namespace\n" }] };
const ha = { enabled: true, virtualIP: "192.0.2.9/24", authPass: 'a"b\\c', unicastPeers: [] };
const controller = makeDocument({ role: "controller+worker", ha, manifests: [stack] });
const secrets = new Map([["ha.authPass", new Secret("ha.authPass", 'a"b\\c')]]);

/** Returns the k0s steps of a first boot: the two parts that write its files, then its service. */
function stepsOf(document: Document, addresses = {}): readonly (K0sStep | ConfigPartStep)[] {
  const rendered = renderK0sConfig({ document, addresses });
  const read = listConfigPartsForFiles(rendered.files).filter(({ name }) => name !== "k0s-service");
  return [...read.map((part) => planConfigPartStep(part, rendered.files, "n1")), ...planK0sSteps(document, rendered)];
}

const executors = { ...k0sStepExecutors, "node:part": createConfigPartStepExecutor(() => {}) };

async function run(steps: readonly (K0sStep | ConfigPartStep)[], context: StepContext): Promise<string | undefined> {
  for (const step of steps) {
    const executor = executors[step.kind];
    const before = await executor.check(step as never, context);
    if (!before.ok) return `${step.id}: ${before.error.message}`;
    if (before.value === "done") continue;
    const done = await executor.run(step as never, context);
    if (!done.ok) return `${step.id}: ${[done.error.message, ...(done.error.details ?? [])].join("; ")}`;
    const after = await executor.check(step as never, context);
    if (!after.ok || after.value !== "done") return `${step.id}: not done`;
  }
  return undefined;
}

function machine(k0s: FakeK0s = fakeK0s()): { fake: FakeHost; context: StepContext; messages: string[] } {
  const fake = fakeHost({ programs: { k0s: k0s.program } });
  const messages: string[] = [];
  return { fake, messages, context: { host: fake, secrets, report: (message) => void messages.push(message) } };
}

test("a controller is installed, persisted, started and waited for", async () => {
  const { fake, context, messages } = machine(fakeK0s({ slowness: 3 }));
  expect(await run(stepsOf(controller), context)).toBeUndefined();
  expect(fake.text("/etc/k0s/k0s.yaml")).toContain('authPass: "a\\"b\\\\c"');
  expect(fake.node("/etc/k0s/k0s.yaml")?.mode).toBe(0o600);
  expect(fake.text("/var/lib/k0s/manifests/site/ns.yaml")).toBe(stack.files[0]?.content);
  expect(fake.text(`${PERSISTENT_UNITS}/k0scontroller.service`)).toBe(fake.text(UNIT));
  expect(fake.node(`${PERSISTENT_UNITS}/multi-user.target.wants/k0scontroller.service`)?.kind).toBe("symlink");
  expect(messages).toContain("waiting for k0s to respond: k0s status: k0s is not listening on its status socket");
  expect(fake.calls.some((call) => call.includes("k0s start"))).toBe(false);
  expect(fake.paths("/run/corium")).toEqual([]);
});

test("the address drop-in is written before k0s install, which makes systemd load it", async () => {
  const { fake, context } = machine();
  const addresses = { apiAddress: "192.0.2.2", nodeIp: "192.0.2.2" };
  const steps = stepsOf(controller, addresses);
  expect(await run(steps, context)).toBeUndefined();
  const path = "k0scontroller.service.d/50-corium-address.conf";
  expect(fake.text(`${PERSISTENT_UNITS}/${path}`)).toContain("Requires=corium-address@192.0.2.2.service");
  const at = (text: string): number => fake.calls.findIndex((call) => call.includes(text));
  expect(at("k0s install")).toBeGreaterThan(at(path));
});

test("a new drop-in for a unit that is already installed is loaded", async () => {
  const { fake, context } = machine();
  const steps = stepsOf(controller, { apiAddress: "192.0.2.2", nodeIp: "192.0.2.2" });
  expect(await run(steps, context)).toBeUndefined();
  const path = "/etc/systemd/system/k0scontroller.service.d/50-corium-address.conf";
  fake.put(path, "outdated");
  const before = fake.calls.length;
  expect(await run(steps, context)).toBeUndefined();
  const calls = fake.calls
    .slice(before)
    .filter((call) => /daemonReload|k0s install|write.*50-corium-address/.test(call));
  expect(calls).toEqual([expect.stringContaining(path), expect.stringContaining("daemonReload")]);
});

test("a second run changes nothing", async () => {
  const { fake, context } = machine();
  expect(await run(stepsOf(controller), context)).toBeUndefined();
  const before = fake.calls.length;
  expect(await run(stepsOf(controller), context)).toBeUndefined();
  const changing = fake.calls.slice(before).filter((call) => /write|install|keep|start |restart|remove/.test(call));
  expect(changing).toEqual([]);
});

test("a corrected document with one more stack leaves the files of the others untouched", async () => {
  const { fake, context } = machine();
  await run(stepsOf(controller), context);
  const before = fake.calls.length;
  const corrected = { ...controller, manifests: [stack, { ...stack, name: "more" }] };
  expect(await run(stepsOf(corrected), context)).toBeUndefined();
  const written = fake.calls.slice(before).filter((call) => call.startsWith("files.write"));
  expect(written).toEqual(["files.write /var/lib/k0s/manifests/more/ns.yaml"]);
});

test("escapes %h and $HOME in k0s's arguments so that systemd does not expand them", async () => {
  const { fake, context } = machine();
  const odd = { ...controller, node: { labels: { a: '%h$HOME"' }, taints: [] } };
  expect(await run(stepsOf(odd), context)).toBeUndefined();
  expect(fake.text(UNIT)).toContain(String.raw`--labels=a=%%h$$HOME\"`);
});

describe("an existing unit", () => {
  test("with the same command is kept, because k0s would fail with 'Init already exists'", async () => {
    const { fake, context } = machine();
    await run(stepsOf(controller), context);
    const installs = (): number => fake.calls.filter((call) => call.includes("k0s install")).length;
    expect(installs()).toBe(1);
    const reordered = fake.text(UNIT)?.replace(/(--config=\S+) (.*)$/m, "$2 $1 --data-dir=/var/lib/k0s");
    fake.put(UNIT, reordered ?? "");
    expect(await run(stepsOf(controller), context)).toBeUndefined();
    expect(installs()).toBe(1);
  });

  test("that differs is replaced with --force", async () => {
    const { fake, context } = machine();
    await run(stepsOf(controller), context);
    const labelled = withDocumentOverrides(controller, { node: { labels: { pool: "edge" } } });
    expect(await run(stepsOf(labelled), context)).toBeUndefined();
    expect(fake.calls.filter((call) => call.includes("--force"))).toHaveLength(1);
    expect(fake.text(`${PERSISTENT_UNITS}/k0scontroller.service`)).toContain("--labels=pool=edge");
  });
});

test("a config that k0s refuses is not installed, and the error holds no secret", async () => {
  const { fake, context } = machine(fakeK0s({ invalid: 'a\\"b\\\\c' }));
  const failure = await run(stepsOf(controller), context);
  expect(failure).toBe(
    "k0s:config: k0s rejected its configuration; another problem; spec: <secret:ha.authPass> is not supported",
  );
  expect(fake.text("/etc/k0s/k0s.yaml")).toBeUndefined();
});

describe("k0s exits and systemd restarts it", () => {
  const ETCD = "failed to start controller node components: Etcd health-check timed out";
  const INTERRUPTED_JOIN =
    'failed to sync etcd config: ("etcd member add as learner failed: Peer URLs already exists")';

  test.each([
    ["once, on a slow disk", [{ afterMs: 120_000, says: ETCD }]],
    ["twice, for the same reason", [0, 1].map(() => ({ afterMs: 120_000, says: ETCD }))],
    ["quickly and often, each time for a different reason", [..."abcdefgh"].map((says) => ({ afterMs: 1_000, says }))],
    [
      "after an interrupted join, until the member is freed",
      [0, 1].map(() => ({ afterMs: 246_000, says: INTERRUPTED_JOIN })),
    ],
  ])("%s: the first boot keeps waiting and reports the reason", async (_name, exits) => {
    const k0s = fakeK0s();
    k0s.exits = exits;
    const { context, messages } = machine(k0s);
    expect(await run(stepsOf(controller), context)).toBeUndefined();
    for (const { says } of exits)
      expect(messages).toContain(`waiting for k0s to respond: k0s exited and is being restarted (${says})`);
  });

  test("repeatedly for the same reason: the step fails with k0s's last error only", async () => {
    const { context, fake } = machine(fakeK0s({ poison: "192.0.2.9" }));
    const before = fake.clock.monotonicMs();
    expect(await run(stepsOf(controller), context)).toBe(
      "k0s:ready: k0scontroller is in a crash loop: failed to start controller node components: APIServer health-check timed out",
    );
    expect(fake.clock.monotonicMs() - before).toBeGreaterThanOrEqual(120_000);
  });

  test("for alternating reasons for 15 minutes: the timeout reports the last one", async () => {
    const k0s = fakeK0s();
    k0s.exits = Array.from({ length: 99 }, (_, run) => ({
      afterMs: 120_000,
      says: run % 2 === 0 ? "no etcd" : "no API",
    }));
    const failure = await run(stepsOf(controller), machine(k0s).context);
    expect(failure).toMatch(
      /^k0s:ready: timed out after 15 min waiting for k0s to respond: .*(?:exited|being restarted) \(no (?:etcd|API)\)/,
    );
  });

  test("the step fails immediately once systemd stops restarting the unit", async () => {
    const { context, fake } = machine();
    const steps = stepsOf(controller);
    expect(await run(steps.slice(0, -1), context)).toBeUndefined();
    const unit = fake.unitTable.get("k0scontroller.service");
    Object.assign(unit ?? {}, { activeState: "failed", result: "exit-code", journal: ["Error: no such file", "more"] });
    expect(await run(steps.slice(-1), context)).toBe(
      "k0s:ready: k0scontroller failed (exit-code) and systemd will not restart it: no such file",
    );
  });
});

test("a hanging k0s status times out and is reported", async () => {
  const hanging = fakeK0s();
  const { context, messages } = machine(hanging);
  hanging.on("status", ({ timeoutMs = 0 }) => ({
    exitCode: null,
    signal: "SIGTERM",
    timedOut: true,
    durationMs: timeoutMs,
  }));
  expect(await run(stepsOf(controller), context)).toStartWith(
    "k0s:ready: timed out after 15 min waiting for k0s to respond",
  );
  expect(messages.at(-1)).toBe("waiting for k0s to respond: k0s status: timed out after 10 s");
});

test("k0s counts as ready after one response, even if the next query times out", async () => {
  const flaky = fakeK0s();
  const { context } = machine(flaky);
  let answers = 0;
  flaky.on("status", (_, runStatus) => {
    const answer = runStatus();
    if (typeof answer !== "string") return answer;
    answers += 1;
    return answers === 1 ? answer : { exitCode: null, signal: "SIGTERM", timedOut: true, durationMs: 10_000 };
  });
  expect(await run(stepsOf(controller), context)).toBeUndefined();
});

test("a token with a trailing newline, wrapped at 76 columns, is stored as one line", async () => {
  const worker = makeDocument({ role: "worker", join: { token: "x" } });
  const { fake, context } = machine();
  const token = new Map([["join.token", new Secret("join.token", "QUJD\r\nREVG\n")]]);
  expect(await run(stepsOf(worker), { ...context, secrets: token })).toBeUndefined();
  expect(fake.text("/etc/k0s/join-token")).toBe("QUJDREVG\n");
  expect(fake.node("/etc/k0s/join-token")?.mode).toBe(0o600);
  expect(fake.calls.join("\n")).not.toContain("QUJD");
  // A later run succeeds without the token's source.
  expect(await run(stepsOf(worker), { ...context, secrets: new Map() })).toBeUndefined();
});

describe("a join token that the cluster refuses", () => {
  const worker = makeDocument({ role: "worker", join: { token: "x" } });
  const token = (text: string) => new Map([["join.token", new Secret("join.token", text)]]);
  const UNAUTHORIZED =
    'level=error msg="failed to join existing control plane: unexpected response status: 401 Unauthorized"';

  /** Creates a machine whose k0s never responds and logs this line again on each status query. */
  function machineWithRefusedJoin(line: string) {
    const k0s = fakeK0s();
    const { fake, context, messages } = machine(k0s);
    let read = 0;
    k0s.on("status", () => {
      const unit = fake.unitTable.get("k0sworker.service");
      if (unit !== undefined) unit.journal = [...(unit.journal ?? []), `time=${++read} ${line}`].slice(-20);
      return { exitCode: 1, stderr: "Error: status: not running\n" };
    });
    return { fake, messages, context: { ...context, secrets: token("QUJD") } };
  }

  test("is reported while k0s retries, and fails the step after a minute", async () => {
    const { context, messages, fake } = machineWithRefusedJoin(UNAUTHORIZED);
    const before = fake.clock.monotonicMs();
    const failure = await run(stepsOf(worker), context);
    expect(failure).toStartWith(
      "k0s:ready: the cluster rejected the join token (401): it has expired or was revoked; time=",
    );
    expect(messages).toContain(
      "waiting for k0s to respond: the cluster rejected the join token (401): it has expired or was revoked",
    );
    expect(fake.clock.monotonicMs() - before).toBeLessThan(120_000);
    expect(failure).not.toContain("QUJD");
  });

  test("also fails the step when k0s keeps restarting because of it", async () => {
    const { context, fake } = machineWithRefusedJoin("Error: unexpected response status: 401 Unauthorized");
    const systemd = {
      ...fake.systemd,
      status: async (unit: string) => {
        const found = await fake.systemd.status(unit);
        const restarts = Math.floor(fake.clock.monotonicMs() / 10_000);
        return found.ok && found.value.activeState === "active"
          ? { ...found, value: { ...found.value, restarts } }
          : found;
      },
    };
    const failure = await run(stepsOf(worker), { ...context, host: { ...fake, systemd } });
    expect(failure).toStartWith("k0s:ready: the cluster rejected the join token (401)");
  });

  test("also fails the step when k0s exits before each poll", async () => {
    const k0s = fakeK0s();
    k0s.exits = Array.from({ length: 99 }, () => ({
      afterMs: 0,
      says: "unexpected response status: 401 Unauthorized",
    }));
    const { context } = machine(k0s);
    const failure = await run(stepsOf(worker), { ...context, secrets: token("QUJD") });
    expect(failure).toStartWith("k0s:ready: the cluster rejected the join token (401)");
  });

  test("does not count against a later token", async () => {
    const { context, fake } = machine();
    const steps = stepsOf(worker);
    expect(await run(steps.slice(0, -1), { ...context, secrets: token("QUJD") })).toBeUndefined();
    const unit = fake.unitTable.get("k0sworker.service");
    if (unit === undefined) throw new Error("no unit");
    unit.journal = [UNAUTHORIZED];
    expect(await run(steps, { ...context, secrets: token("QUJD") })).toBeUndefined();
  });

  test("can be replaced, which restarts a k0s that is still trying the old one", async () => {
    const { context, fake } = machine();
    const steps = stepsOf(worker).slice(0, -1);
    expect(await run(steps, { ...context, secrets: token("QUJD") })).toBeUndefined();
    const from = fake.calls.length;
    expect(await run(steps, { ...context, secrets: token("REVG") })).toBeUndefined();
    expect(fake.text("/etc/k0s/join-token")).toBe("REVG\n");
    const calls = fake.calls.slice(from).filter((call) => /systemd\.(stop|start)/.test(call));
    expect(calls).toEqual(["systemd.stop k0sworker.service", "systemd.start k0sworker.service"]);
  });

  test("fails a worker's join within two minutes when it has expired", async () => {
    const { context, fake } = machineWithRefusedJoin(
      `bootstrap.go:297] "Failed to connect to apiserver" err="the server has asked for the client to provide credentials"`,
    );
    const before = fake.clock.monotonicMs();
    expect(await run(stepsOf(worker), context)).toStartWith("k0s:ready: the cluster rejected the join token (401)");
    expect(fake.clock.monotonicMs() - before).toBeLessThan(120_000);
  });

  test("a half-joined etcd member is reported with the command that frees it, and the join then continues", async () => {
    const k0s = fakeK0s();
    const stuck = {
      afterMs: 4 * 60_000,
      says: 'failed to sync etcd config: an error on the server ("etcd member add as learner failed: etcdserver: Peer URLs already exists") has prevented the request from succeeding',
    };
    k0s.exits = [stuck, stuck, stuck];
    const { context, messages } = machine(k0s);
    expect(await run(stepsOf(worker), { ...context, secrets: token("QUJD") })).toBeUndefined();
    expect(messages.join("\n")).toContain("`cctl remove-unfinished-member CONTROLLER` on a running controller");
  });
});

describe("a joining controller", () => {
  const joining = withDocumentOverrides(controller, { join: { token: "x" } });
  const joinSecrets = new Map([...secrets, ["join.token", new Secret("join.token", "QUJD")]]);

  async function join(own: FakeCluster, atVirtualIp: FakeCluster | undefined) {
    const { context, fake } = machine();
    serveClusters(fake, () => ({ own, "192.0.2.9": atVirtualIp }));
    const attempt = () => run(stepsOf(joining), { ...context, secrets: joinSecrets });
    return { failure: await attempt(), attempt, state: () => fake.unitTable.get("k0scontroller.service")?.activeState };
  }

  test("that founded its own cluster fails and stops k0s, also on a retry", async () => {
    const { failure, attempt, state } = await join(NEWER_CLUSTER, ORIGINAL_CLUSTER);
    expect(failure).toMatch(/^k0s:ready: this controller and the one at 192.0.2.9 run separate .*; k0s was stopped$/);
    expect(state()).toBe("inactive");
    expect(await attempt()).toBe(failure);
  });

  test("finishes k0s:ready while k0s status still blocks, and waits for the status in the next step", async () => {
    const { context, fake } = machine(fakeK0s({ on: { status: k0sError("no kubelet yet") } }));
    serveClusters(fake, () => ({ own: ORIGINAL_CLUSTER }));
    expect(await run(stepsOf(joining), { ...context, secrets: joinSecrets })).toBe(
      "k0s:status: timed out after 15 min waiting for k0s to respond: k0s status: no kubelet yet",
    );
  });

  test.each([
    ["is in the same cluster as the others", ORIGINAL_CLUSTER],
    ["cannot reach the others", undefined],
    ["finds that another controller has split off", NEWER_CLUSTER],
  ])("that %s continues", async (_, atVirtualIp) => {
    const { failure, state } = await join(ORIGINAL_CLUSTER, atVirtualIp);
    expect([failure, state()]).toEqual([undefined, "active"]);
  });
});

test("a power loss at any host call gives the same result after the next boot", async () => {
  for (const when of ["before", "after"] as const) {
    for (let at = 1; ; at += 1) {
      const { fake, context } = machine();
      fake.dieAt(at, when);
      let hasCompleted = false;
      try {
        expect(await run(stepsOf(controller), context)).toBeUndefined();
        hasCompleted = true;
      } catch (error) {
        if (!(error instanceof MachineDied)) throw error;
        fake.boot();
        expect(await run(stepsOf(controller), context)).toBeUndefined();
      }
      expect(fake.text(`${PERSISTENT_UNITS}/k0scontroller.service`)).toContain("--no-taints=true");
      fake.boot();
      expect(fake.text(UNIT)).toContain("--no-taints=true");
      expect(fake.text("/etc/k0s/k0s.yaml")).toContain("vrrpInstances");
      if (hasCompleted) break;
      expect(at).toBeLessThan(200);
    }
  }
}, 120_000);
