/** Tests `node.sysctls` over a node's lifecycle. The kernel and systemd-sysctl are fakes. */
import { afterEach, expect, test } from "bun:test";
import { hashRenderInputs } from "../apply/input-hash.ts";
import { recoverInterruptedApplies } from "../apply/recover.ts";
import { rerenderIfNeeded } from "../apply/rerender/rerender.ts";
import { handleApplyRequest } from "../apply/service/serve.ts";
import { confirmOrCancelApply } from "../apply/waiting.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../config/load.ts";
import { runBootstrap } from "../supervisor/first-boot/bootstrap.ts";
import { type FakeHost, MachineDied } from "../test/support/fake-host.ts";
import { createFakeBootstrapServices, createFirstBootMachine } from "../test/support/first-boot.ts";
import { createApplyTestNode, cleanUpApplyTestNodes } from "../test/support/apply-test-node.ts";
import { parseSysctls, sysctlPath } from "./sysctls.ts";
import { migrateOldDefaults } from "../config/old-defaults.ts";

afterEach(cleanUpApplyTestNodes);

const FILE = "/etc/sysctl.d/90-corium.conf";
const DEFAULTS = { "vm.swappiness": "60", "vm.dirty_ratio": "20", "vm.dirty_bytes": "0" };
const documentWith = (sysctls: string): string => `role: single\nnode: {name: n1, sysctls: {${sysctls}}}\n`;
const parse = (text: string) => parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
const kernelValues = (fake: FakeHost): string =>
  Object.keys(DEFAULTS)
    .map((name) => fake.text(sysctlPath(name))?.trim())
    .join(" ");

function startKernel(fake: FakeHost): void {
  const write = (path: string, value: string) => {
    if (!(Number(value) > 0)) return { exitCode: 1, stderr: "Invalid argument" };
    if (path.includes("dirty")) for (const name of ["ratio", "bytes"]) fake.put(`/proc/sys/vm/dirty_${name}`, "0");
    fake.put(path, value);
    return "";
  };
  for (const [name, value] of [...Object.entries(DEFAULTS), ...parseSysctls(fake.text(FILE))])
    write(sysctlPath(name), value);
  fake.programs.set("tee", ({ argv, stdin }) => write(argv[1] ?? "", typeof stdin === "string" ? stdin : ""));
}

function createRunningNode() {
  const service = createApplyTestNode(documentWith(""), undefined, { isInMemory: true });
  const dependencies = { ...service.dependencies, holdFor: () => new Promise<void>(() => {}) };
  startKernel(service.fake);
  const apply = async (sysctls: string, word: "confirm" | "take-back" = "confirm") => {
    const request = {
      requester: { kind: "local" },
      acknowledgesPatch: false,
      isDryRun: false,
      confirmWithinMs: 60_000,
    } as const;
    const response = await handleApplyRequest(dependencies, { ...request, text: documentWith(sysctls) });
    if (response.kind === "refused") return response;
    return confirmOrCancelApply(dependencies, response.answer.operation ?? "", {
      word,
      decidedBy: { connection: 1, isFromNewCa: false },
    });
  };
  const reboot = (): void => {
    service.fake.boot();
    startKernel(service.fake);
  };
  return {
    ...service,
    state: () => service.state(),
    reopen: (bootId: string) => service.reopen(bootId),
    apply,
    reboot,
  };
}

test.each([
  "swappiness: 1",
  "vm.//.x: 1",
  "'vm.*': 1",
  "vm.a: ''",
  'vm.a: "1\\nvm.b = 2"',
  "vm.a: true",
  "vm.a: 1.5",
  "net.ipv4.ip_forward: 0",
  "kernel.modules_disabled: 1",
  "net/ipv4/ip_forward: 0",
  "kernel/modules_disabled: 1",
  "vm/../../etc/x: 1",
  "net.ipv4.conf....x: 1",
  "vm/dirty_ratio: 5, vm/dirty_bytes: 9000",
  "vm.swappiness: 1, vm/swappiness: 1",
])("refuses %s and points at its key", (entry) => {
  expect(parse(documentWith(entry)).findings).toMatchObject([
    { severity: "error", path: expect.stringMatching(/^node\.sysctls./) },
  ]);
});

test.each([
  [documentWith("vm: {swappiness: 1}"), "a string or an integer"],
  ["role: single\nwireguard: [{name: wg0, generateKey: true, address: {ip: 10.9.0.1/24}}]", "a string or a list"],
])("names the expected types when it refuses a map: %j", (text, wanted) => {
  expect(parse(text).findings.map(({ message }) => message)).toContain(`expected ${wanted}, got a map`);
});

test("refuses a parameter without a value", () => {
  expect(parseDocument(documentWith("vm.swappiness: "), { nowMs: 0 }).findings).toMatchObject([
    { severity: "error", code: "no-value", path: 'node.sysctls["vm.swappiness"]' },
  ]);
});

test("refuses two parameters that clear each other", () => {
  expect(parse(documentWith("vm.dirty_ratio: 5, vm.dirty_bytes: 9000")).findings).toMatchObject([{ code: "conflict" }]);
});

test.each([
  ["kernel.yama.ptrace_scope", 3],
  ["kernel.yama.ptrace_scope", '"0x3"'],
  ["kernel.unprivileged_bpf_disabled", 1],
  ["kernel.unprivileged_bpf_disabled", '"01"'],
  ["kernel.unprivileged_bpf_disabled", '"1 0"'],
])("refuses %s: %p, which cannot be undone", (name, value) => {
  expect(parse(documentWith(`${name}: ${value}`)).document).toBeUndefined();
  expect(parse(documentWith(`${name}: 2`)).findings).toEqual([]);
});

test("hashes empty sysctls like an absent field, and a number like its string", () => {
  const hashOf = (text: string): string => {
    const { document } = parseDocument(text, { nowMs: 0, inherited: migrateOldDefaults(text) });
    if (document === undefined) throw new Error(`not valid: ${text}`);
    return hashRenderInputs({
      document,
      secrets: {},
      fingerprintKey: "k",
      addresses: {},
      hostname: "n1",
      k0sVersion: "v",
      renderVersion: 2,
    });
  };
  // This hash comes from the last release without the sysctls field.
  const released = "7587c4cffdd354f591b4abe37611d5c6ba66afaf92a67f350e834a3d9d3d4f7e";
  expect([hashOf("role: single\nnode: {name: n1}\n"), hashOf(documentWith(""))]).toEqual([released, released]);
  expect(hashOf(documentWith("vm.a: 1"))).toBe(hashOf(documentWith("vm.a: '1'")));
  expect(hashOf(documentWith("vm.a: 1"))).not.toBe(released);
});

test.each([
  "net.ipv6.conf.eno1/103.disable_ipv6",
  "net/ipv6/conf/eno1.103/disable_ipv6",
  "net.ipv6.conf.eno1.103.disable_ipv6",
])("%s sets the parameter of the interface eno1.103", async (name) => {
  const { fake, apply } = createRunningNode();
  const path = "/proc/sys/net/ipv6/conf/eno1.103/disable_ipv6";
  fake.put(path, "0");
  await apply(`${name}: 1`);
  expect(fake.text(path)).toBe("1\n");
  expect(fake.text(FILE)).toEndWith("\nnet.ipv6.conf.eno1/103.disable_ipv6 = 1\n");
  expect(parse(documentWith(`${name}: 1`)).document?.node.sysctls).toEqual({
    "net.ipv6.conf.eno1/103.disable_ipv6": "1",
  });
});

test("sets the parameters at first boot", async () => {
  const firstBoot = createFirstBootMachine(documentWith("vm.swappiness: 10"));
  startKernel(firstBoot.host);
  await runBootstrap(createFakeBootstrapServices(firstBoot));
  expect(kernelValues(firstBoot.host)).toBe("10 20 0");
  expect(Object.keys(firstBoot.state.baseline.get()?.rendered ?? {})).toContain(FILE);
});

test("parameters can be changed and undone, survive a reboot, and return to their original values when removed", async () => {
  const { fake, apply, reboot } = createRunningNode();
  await apply("vm.swappiness: 10");
  await apply("vm.swappiness: 5, vm.dirty_bytes: 9000", "take-back");
  expect(kernelValues(fake)).toBe("10 20 0");
  await apply("vm.swappiness: 5, vm.dirty_bytes: 9000");
  reboot();
  await apply("", "take-back");
  expect(kernelValues(fake)).toBe("5 0 9000");
  await apply("");
  expect(kernelValues(fake)).toBe("60 20 0");
  expect(fake.paths().filter((path) => path.includes("sysctl"))).toEqual([]);
});

test.each([
  ["vm.swapiness: 1", "kernel parameter 'vm.swapiness' does not exist"],
  ["vm.swappiness: much", "rejected the value 'much' for vm.swappiness"],
])("%s rolls back the whole change", async (entry, message) => {
  const { fake, apply } = createRunningNode();
  expect(await apply(`vm.dirty_ratio: 5, ${entry}`)).toMatchObject({
    body: { reason: "rolled-back", error: expect.stringContaining(message) },
  });
  expect([kernelValues(fake), fake.text(FILE)]).toEqual(["60 20 0", undefined]);
});

test("a re-render restores the file if another release did not render it", async () => {
  const { fake, apply, reboot, state, dependencies } = createRunningNode();
  await apply("vm.swappiness: 10");
  const baseline = state().baseline.get();
  if (baseline === undefined) throw new Error("no baseline");
  const { [FILE]: _gone, ...rendered } = baseline.rendered;
  state().baseline.set({ ...baseline, rendered, renderVersion: 0 });
  await fake.files.remove(FILE);
  reboot();
  await fake.systemd.stop("k0scontroller.service");
  expect(kernelValues(fake)).toBe("60 20 0");
  expect(await rerenderIfNeeded(dependencies)).toBe("succeeded");
  expect(kernelValues(fake)).toBe("10 20 0");
});

test("after a power loss at any call, the kernel's values match the recorded document", async () => {
  const seen = new Set<boolean>();
  for (let call = 1, isOver = false; !isOver; call += 1) {
    const { fake, apply, reboot, reopen, state } = createRunningNode();
    await apply("vm.swappiness: 10");
    fake.dieAt(call, "after");
    try {
      await apply("vm.dirty_ratio: 5");
      isOver = true;
    } catch (error) {
      if (!(error instanceof MachineDied)) throw error;
    }
    reboot();
    expect((await recoverInterruptedApplies(reopen("another boot"))).ok).toBe(true);
    const isNew = state().baseline.get()?.document.text.includes("dirty") === true;
    expect([call, kernelValues(fake)]).toEqual([call, isNew ? "60 5 0" : "10 20 0"]);
    seen.add(isNew);
  }
  expect(seen.size).toBe(2);
}, 120_000);
