/**
 * Tests modules, kubelet limits, logs, SSH keys and API access limits over a node's lifecycle. The kernel, systemd and
 * k0s are fakes.
 */
import { afterEach, expect, test } from "bun:test";
import { diffDocuments } from "../../diff/classify.ts";
import { planApply } from "../../apply/plan.ts";
import { recoverInterruptedApplies } from "../../apply/recover.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import { confirmOrCancelApply } from "../../apply/waiting.ts";
import type { Document } from "../../config/document.ts";
import { parseDocument } from "../../config/load.ts";
import { parseSystemdCommandLine } from "../../k0s/exec-start.ts";
import { renderKubeletDropIn } from "../../k0s/kubelet.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { runBootstrap } from "../../supervisor/first-boot/bootstrap.ts";
import { type FakeHost, MachineDied } from "../../test/support/fake-host.ts";
import type { FakeUnit } from "../../test/support/fake-host-model.ts";
import { createFakeBootstrapServices, createFirstBootMachine } from "../../test/support/first-boot.ts";
import { createApplyTestNode, cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import {
  JOURNALD_CONFIG_FILE,
  listNonCommentLines,
  MODULES_LOAD_FILE,
  API_ACCESS_FILE,
  SSH_KEYS_FILE,
  LOG_UPLOAD_CONFIG_FILE,
} from "../../render/host-files.ts";
import { UPS_CONFIG_FILE } from "../../render/outbound/passwords.ts";
import { SSH_UNIT, LOG_UPLOAD_UNIT, UPS_UNIT } from "./set-services.ts";

afterEach(cleanUpApplyTestNodes);

const [ANN, BOB] = ["A", "B"].map((letter) => `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${letter.repeat(43)}`);
const DROP_IN = "/etc/systemd/system/k0scontroller.service.d/60-corium-kubelet.conf";
const FILES = [
  MODULES_LOAD_FILE,
  DROP_IN,
  JOURNALD_CONFIG_FILE,
  LOG_UPLOAD_CONFIG_FILE,
  SSH_KEYS_FILE,
  API_ACCESS_FILE,
];
const ALL = `node: {modules: [nbd], kubelet: {maxPods: 50}}
logs: {maxSize: 1Gi, upload: "https://logs.example.net/in/"}
access: {ssh: ["${ANN} ann"]}
api: {enabled: true, allowFrom: [192.0.2.0/24]}`;
const WORKER = "role: worker\njoin: {tokenFrom: {file: /run/token}}\n";

const single = (blocks: string): string => `role: single\n${blocks}\n`;
function documentOf(text: string): Document {
  const { document, findings } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return document;
}

/**
 * Gives the fake machine two CPUs and 2 GiB. Its kernel loads nbd, which adds a sysctl, and fails to load kvm_intel.
 */
function setUpMachine(fake: FakeHost): void {
  fake.put("/proc/meminfo", "MemTotal:        2097152 kB\n");
  fake.put("/proc/stat", "cpu  1 2\ncpu0 1 1\ncpu1 0 1\n");
  const add = (name: string, onStart: NonNullable<FakeUnit["onStart"]> = () => ok(undefined)): void => {
    const idle = { activeState: "inactive", subState: "dead", loadState: "loaded", result: "success" };
    fake.unitTable.set(name, { ...idle, isEnabled: false, restarts: 0, mainPid: 0, journal: [], onStart });
  };
  for (const name of [SSH_UNIT, LOG_UPLOAD_UNIT, UPS_UNIT, "systemd-journald.service", "modprobe@kvm_intel.service"])
    add(name);
  add("modprobe@nbd.service", () => ok(fake.put("/proc/sys/dev/nbd/knob", "1")));
  fake.programs.set("tee", ({ argv, stdin }) => {
    fake.put(argv[1] ?? "", (typeof stdin === "string" ? stdin : "").split(" ")[0] ?? "");
    return "";
  });
  fake.programs.set("modprobe", ({ argv }) => {
    const isLoaded = argv.at(-1) === "nbd" && fake.text("/proc/sys/dev/nbd/knob") !== undefined;
    const isKnown = ["nbd", "kvm_intel"].includes(argv.at(-1) ?? "");
    return isKnown && !(isLoaded && argv.includes("--first-time")) ? "" : { exitCode: 1 };
  });
}

function createRunningNode(blocks = "") {
  const service = createApplyTestNode(single(blocks), undefined, { isInMemory: true });
  const dependencies = { ...service.dependencies, holdFor: () => new Promise<void>(() => {}) };
  setUpMachine(service.fake);
  const apply = async (next: string, word: "confirm" | "take-back" = "confirm", isAddressAllowed = true) => {
    const request = { requester: { kind: "local" }, acknowledgesPatch: false, isDryRun: false } as const;
    const response = await handleApplyRequest(dependencies, {
      ...request,
      confirmWithinMs: 60_000,
      text: single(next),
    });
    if (response.kind === "refused") return response;
    const decidedBy = { connection: 1, isFromNewCa: false, isAddressAllowed };
    return confirmOrCancelApply(dependencies, response.answer.operation ?? "", { word, decidedBy });
  };
  return { ...service, apply, pidOf: (unit: string) => service.fake.unitTable.get(unit)?.mainPid ?? 0 };
}

/** The kubelet always has a drop-in, which counts only if it sets a limit. */
const filesOn = (fake: FakeHost): readonly string[] =>
  FILES.filter((path) =>
    path === DROP_IN ? /--max-pods|--system-reserved/.test(fake.text(path) ?? "") : fake.text(path) !== undefined,
  );
const running = (fake: FakeHost): readonly string[] =>
  [SSH_UNIT, LOG_UPLOAD_UNIT].filter((unit) => fake.unitTable.get(unit)?.activeState === "active");

test.each([
  ["node: {modules: [nbd, ip-vs, nbd]}", "node: {modules: [ip_vs, nbd]}"],
  ["node: {kubelet: {reserved: {cpu: 0.5}}}", "node: {kubelet: {reserved: {cpu: 500m}}}"],
  ["node: {kubelet: {reserved: {cpu: '1.25'}}}", "node: {kubelet: {reserved: {cpu: 1250m}}}"],
  ["node: {modules: [{name: nbd}, {name: ip-vs, options: []}], kernelArgs: []}", "node: {modules: [ip_vs, nbd]}"],
  ["node: {modules: [nbd, {name: nbd, options: [a=1]}]}", "node: {modules: [{name: nbd, options: [a=1]}]}"],
  ["logs: {maxSize: 256Mi}", ""],
  ["node: {kubelet: {reserved: {cpu: 1, memory: 1GiB}}}", "node: {kubelet: {reserved: {memory: 1024Mi, cpu: 1000m}}}"],
  ["logs: {upload: 'https://Logs.example.net:443/'}", "logs: {upload: 'https://logs.example.net'}"],
  [`access: {ssh: ["${BOB}", "${ANN}  ann\\n"]}`, `access: {ssh: ["${ANN} ann", "${BOB}"]}`],
  ["api: {allowFrom: ['2001:DB8:0::7', 192.0.2.7]}", "api: {allowFrom: [192.0.2.7/32, '2001:db8::7/128']}"],
  ["node: {modules: [], kubelet: {reserved: {}}}\nlogs: {}\naccess: {ssh: []}", ""],
])("%j is equivalent to %j", (one, other) => {
  const diff = diffDocuments(documentOf(single(one)), documentOf(single(other)), { fingerprintKey: "k" });
  expect(diff).toMatchObject({ result: "unchanged", restarts: [] });
});

test("passes a worker's kubelet limits along with its address, and restarts k0sworker for them", () => {
  const overlay = "wireguard: [{name: wg0, address: 10.9.0.7/24, nodeAddress: true, generateKey: true}]\n";
  const limits =
    "node: {kubelet: {maxPods: 50, podPidsLimit: 4096, seccompDefault: true, reserved: {memory: 1Gi, cpu: 2}, eviction: {disk: 7%}}}";
  const proposal = documentOf(`${WORKER}${overlay}${limits}`);
  const [file] = renderKubeletDropIn(proposal, {});
  expect(file?.path).toContain("/k0sworker.service.d/");
  expect(parseSystemdCommandLine(listNonCommentLines(file?.content).at(-1)?.replace("ExecStart=", "") ?? "")).toEqual([
    "/usr/bin/k0s",
    "worker",
    "--kubelet-extra-args=--node-ip=10.9.0.7 --max-pods=50 --pod-max-pids=4096 --seccomp-default=true --system-reserved=cpu=2000m,memory=1Gi --eviction-hard=memory.available<100Mi,nodefs.available<7%,imagefs.available<7%,nodefs.inodesFree<5%,imagefs.inodesFree<5%",
    "--kubelet-root-dir=/var/lib/kubelet",
    "--token-file=/etc/k0s/join-token",
  ]);
  const node = { hostname: "w1", machineId: "m", addresses: {} };
  const plan = planApply({ running: documentOf(`${WORKER}${overlay}`), proposal, node, fingerprintKey: "k" });
  expect([plan.restarts, plan.diff.restarts]).toEqual([["k0sworker"], ["k0sworker"]]);
});

test.each([
  ["autopilot,update-prober", "v1"],
  ["update-prober", "autopilot.k0sproject.io/v1beta2"],
])("a first boot disables %s if a manifest uses %s, and an apply keeps that", async (disabled, apiVersion) => {
  const content = `{ apiVersion: ${apiVersion}, kind: Namespace, metadata: { name: a } }`;
  const manifests = `manifests: ${JSON.stringify([{ name: "a", files: [{ name: "a.yaml", content }] }])}`;
  const withMaxPods = (count: number): string => single(`node: {kubelet: {maxPods: ${count}}}\n${manifests}`);
  const machine = createFirstBootMachine(withMaxPods(50));
  setUpMachine(machine.host);
  expect(await runBootstrap(createFakeBootstrapServices(machine))).toBe(0);
  const node = machine.state.baseline.get();
  if (node === undefined) throw new Error("there is no baseline");
  const [running, proposal] = [documentOf(withMaxPods(50)), documentOf(withMaxPods(60))];
  const unit = "/etc/systemd/system/k0scontroller.service";
  const commands = [
    machine.host.text(unit),
    machine.host.text(`${unit}.d/60-corium-kubelet.conf`),
    JSON.stringify(planApply({ running, proposal, node, fingerprintKey: "k" }).files),
  ];
  for (const command of commands) expect(command).toContain(`--disable-components=${disabled} `);
});

test("applies all the settings at first boot", async () => {
  const firstBoot = createFirstBootMachine(single(ALL.replace(/\napi.*/, "").replace("[nbd]", "[nbd, kvm_intel]")));
  setUpMachine(firstBoot.host);
  await runBootstrap(createFakeBootstrapServices(firstBoot));
  expect(firstBoot.state.baseline.get()).toBeDefined();
  expect([filesOn(firstBoot.host), running(firstBoot.host)]).toEqual([FILES.slice(0, -1), [SSH_UNIT, LOG_UPLOAD_UNIT]]);
});

test.each([
  ["tipc", true],
  ["rds_tcp", true],
  ["ndb", false],
])("a first boot without the module %s succeeds only if an earlier image had it", async (name, succeeds) => {
  const firstBoot = createFirstBootMachine(single(`node: {modules: [${name}]}`));
  setUpMachine(firstBoot.host);
  await runBootstrap(createFakeBootstrapServices(firstBoot));
  expect(firstBoot.state.baseline.get() !== undefined).toBe(succeeds);
});

test("the settings can be added, undone, added again, kept across a reboot and removed", async () => {
  const { fake, apply, pidOf } = createRunningNode();
  await apply(ALL, "take-back");
  expect([filesOn(fake), running(fake)]).toEqual([[], []]);
  const k0s = pidOf("k0scontroller.service");
  await apply(ALL);
  expect(pidOf("k0scontroller.service")).not.toBe(k0s);
  expect(listNonCommentLines(fake.text(LOG_UPLOAD_CONFIG_FILE))).toEqual(["URL=https://logs.example.net:443/in"]);
  expect([filesOn(fake), running(fake)]).toEqual([FILES, [SSH_UNIT, LOG_UPLOAD_UNIT]]);
  fake.boot();
  setUpMachine(fake);
  expect(filesOn(fake)).toEqual(FILES);
  await apply("", "take-back");
  expect([filesOn(fake), running(fake)]).toEqual([FILES, [SSH_UNIT, LOG_UPLOAD_UNIT]]);
  await apply("");
  expect([filesOn(fake), running(fake)]).toEqual([[], []]);
});

test("an apply records kernel arguments and module options, reboots nothing and names the command that does", async () => {
  const { fake, dependencies } = createRunningNode("node: {modules: [nbd]}");
  const text = single("node: {modules: [{name: nbd, options: [max_part=8]}], kernelArgs: [pcie_aspm=off]}");
  const request = { requester: { kind: "local" }, acknowledgesPatch: false, isDryRun: false, text } as const;
  const response = JSON.stringify(await handleApplyRequest(dependencies, request));
  expect(response).toContain("cctl upgrade NODE --kernel-args");
  expect(response).not.toContain("stays loaded");
  expect(dependencies.state.baseline.get()?.document.text).toBe(text);
  expect(listNonCommentLines(fake.text(MODULES_LOAD_FILE))).toEqual(["nbd"]);
  expect(fake.calls.filter((call) => /reboot|restart k0s/.test(call))).toEqual([]);
});

test("upsmon follows the ups block and its password, without a restart of k0s", async () => {
  const { fake, apply, pidOf } = createRunningNode();
  const k0s = pidOf("k0scontroller.service");
  const monitorLine = () => listNonCommentLines(fake.text(UPS_CONFIG_FILE))[0];
  await apply('ups: {server: "2001:db8::5", user: mon, password: "first$&"}');
  expect(monitorLine()).toBe("MONITOR ups@[2001:db8::5]:3493 1 mon first$& secondary");
  expect(fake.node(UPS_CONFIG_FILE)?.mode).toBe(0o600);
  const upsmon = pidOf(UPS_UNIT);
  await apply('ups: {server: "2001:db8::5", user: mon, password: second}');
  expect([monitorLine(), pidOf(UPS_UNIT) === upsmon]).toEqual([expect.stringContaining(" second "), false]);
  fake.put("/run/ups", "from-a-file\r\n");
  await apply("ups: {server: nas, user: mon, passwordFrom: {file: /run/ups}}");
  expect(monitorLine()).toBe("MONITOR ups@nas:3493 1 mon from-a-file secondary");
  await apply("");
  expect([monitorLine(), fake.unitTable.get(UPS_UNIT)?.activeState]).toEqual([undefined, "inactive"]);
  expect(pidOf("k0scontroller.service")).toBe(k0s);
});

test("the UPS password stays out of a plan, and cannot add a line to upsmon.conf", async () => {
  const { fake, dependencies } = createRunningNode();
  const send = async (block: string, isDryRun: boolean) => {
    const request = { requester: { kind: "local" }, acknowledgesPatch: false, isDryRun, text: single(block) } as const;
    return await handleApplyRequest(dependencies, request);
  };
  const plan = JSON.stringify(await send("ups: {server: nas, user: mon, password: hunter22}", true));
  expect([plan.includes("ups.server"), plan.includes("hunter22")]).toEqual([true, false]);
  fake.put("/run/ups", "x secondary\nSHUTDOWNCMD evil\n");
  const response = await send("ups: {server: nas, user: mon, passwordFrom: {file: /run/ups}}", false);
  expect(JSON.stringify(response)).toContain("ups.passwordFrom must be");
  expect(fake.text(UPS_CONFIG_FILE)).toBeUndefined();
});

test("loads a module and sets its sysctl in one apply", async () => {
  const { fake, apply } = createRunningNode();
  expect(await apply("node: {modules: [nbd], sysctls: {dev.nbd.knob: 2}}")).toMatchObject({ kind: "answer" });
  expect(fake.text("/proc/sys/dev/nbd/knob")?.trim()).toBe("2");
});

test.each([
  ["node: {modules: [ndb]}", "kernel module 'ndb' was not found"],
  ["node: {modules: [kvm_intel]}", "failed to load kernel module 'kvm_intel'"],
  ["node: {modules: [nbd], sysctls: {dev.nbd.knob: 10 20}}", "accepted only '10'"],
  ["node: {kubelet: {reserved: {cpu: 2}}}", "this machine's CPU count is 2"],
  ["node: {kubelet: {reserved: {memory: 1Gi}, eviction: {memory: 900Mi}}}", "reserves 1924Mi of this machine's 2048Mi"],
])("refuses %s on this machine and leaves no file", async (blocks, message) => {
  const { fake, apply } = createRunningNode();
  expect(await apply(blocks)).toMatchObject({ body: { error: expect.stringContaining(message) } });
  expect(filesOn(fake)).toEqual([]);
});

test.each([
  ["node: {modules: [ndb]}", { body: { reason: "no-module" } }],
  ["node: {sysctls: {dev.nbd.knob: 2}}", { body: { reason: "sysctl" } }],
  [
    "node: {kubelet: {reserved: {cpu: 2}}}",
    { body: { error: expect.stringContaining("this machine's CPU count is 2") } },
  ],
  ["node: {modules: [nbd], sysctls: {dev.nbd.knob: 2}}", { answer: { status: "planned" } }],
])("the dry run of %s checks it against this machine and loads no module", async (blocks, outcome) => {
  const { fake, dependencies } = createRunningNode();
  const request = {
    requester: { kind: "local" },
    acknowledgesPatch: false,
    isDryRun: true,
    text: single(blocks),
  } as const;
  expect(await handleApplyRequest(dependencies, request)).toMatchObject(outcome);
  expect([filesOn(fake), fake.text("/proc/sys/dev/nbd/knob")]).toEqual([[], undefined]);
});

test("ends SSH sessions when a key is removed, but not when one is added", async () => {
  const { apply, pidOf } = createRunningNode();
  await apply(`access: {ssh: ["${ANN}"]}`);
  const first = pidOf(SSH_UNIT);
  await apply(`access: {ssh: ["${ANN} ann", "${BOB}"]}`);
  expect(pidOf(SSH_UNIT)).toBe(first);
  await apply(`access: {ssh: ["${BOB}"]}`);
  expect(pidOf(SSH_UNIT)).toBeGreaterThan(first);
});

test("rolls back the change if sshd does not start", async () => {
  const { fake, apply } = createRunningNode();
  Object.assign(fake.unitTable.get(SSH_UNIT) ?? {}, { onStart: () => fail("systemd", "port 22 is in use") });
  expect(await apply(`access: {ssh: ["${ANN}"]}`)).toMatchObject({ body: { reason: "rolled-back" } });
  expect(filesOn(fake)).toEqual([]);
});

test("new API access limits must be confirmed from an allowed address, but their removal from anywhere", async () => {
  const limits = "api: {allowFrom: [192.0.2.0/24]}";
  expect(await createRunningNode().apply(limits, "confirm", false)).toMatchObject({ body: { reason: "not-in-reach" } });
  expect(await createRunningNode(limits).apply("", "confirm", false)).toMatchObject({ kind: "answer" });
});

test("after a power loss at any call, the node has all settings or none, matching the recorded document", async () => {
  const seen = new Set<boolean>();
  for (let call = 1, isOver = false; !isOver; call += 1) {
    const node = createRunningNode();
    const { fake, apply } = node;
    fake.dieAt(call, "after");
    try {
      await apply(ALL);
      isOver = true;
    } catch (error) {
      if (!(error instanceof MachineDied)) throw error;
    }
    fake.boot();
    setUpMachine(fake);
    expect((await recoverInterruptedApplies(node.reopen("another boot"))).ok).toBe(true);
    const isNew = node.state().baseline.get()?.document.text.includes("nbd") === true;
    expect([call, filesOn(fake)]).toEqual([call, isNew ? FILES : []]);
    seen.add(isNew);
  }
  expect(seen.size).toBe(2);
}, 120_000);
