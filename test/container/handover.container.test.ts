// budget: 900 s
/** A single node hands its CNI over to GitOps by itself, despite a power cut. Each test continues from the previous one. */
import { afterAll, expect } from "bun:test";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NodeAnswer } from "../../api/wire.ts";
import type { Operation } from "../../api/records.ts";
import { startChartRepository } from "../qemu/harness/chart-repository.ts";
import {
  CNI_HANDED_OVER_DIRECTORY,
  HANDOVER_BLOCKS,
  renderHelloAddonYaml,
  CNI_STACK_DIRECTORY,
} from "../qemu/harness/documents.ts";
import { enableSimulatorFault } from "../qemu/harness/inside.ts";
import { createTestSequence } from "../support/sequence.ts";
import { until } from "../../sandbox/until.ts";
import { renderTestNodeDocument, FIRST_BOOT_TIMEOUT_MS } from "../../sandbox/container/cluster.ts";
import { eventually } from "./harness/eventually.ts";
import {
  installFakeArgoCd,
  installFakeCni,
  readCniObject,
  setArgoApplicationState,
  takeOverCniObject,
} from "./harness/gitops.ts";
import { createContainerTestLab } from "../../sandbox/container/lab.ts";

type Handover = NonNullable<NodeAnswer["handover"]>;

const lab = await createContainerTestLab();
const charts = await startChartRepository();
afterAll(async () => {
  charts.stop();
  await lab.close();
}, FIRST_BOOT_TIMEOUT_MS);
const { operator } = lab;
const node = await lab.boot("solo", 11);
const step = createTestSequence(FIRST_BOOT_TIMEOUT_MS);

const addon = renderHelloAddonYaml(charts.url);
const documentWith = (fields: string): string =>
  renderTestNodeDocument({ name: "solo", number: 11, role: "single", fields }, []);
const isDirectory = async (path: string): Promise<boolean> => (await node.shell.run(`test -d ${path}`)).exitCode === 0;

function apply(fields: string) {
  writeFileSync(join(operator.directory, "next.yaml"), documentWith(fields));
  return operator.cctl(["apply", "solo", "--file", "next.yaml", "--yes"], FIRST_BOOT_TIMEOUT_MS);
}

const waitForReason = (reason: Handover["reason"]): Promise<Handover> =>
  eventually(`the hand-over to be ${reason}`, async () => {
    const handover = (await operator.status("solo"))?.handover;
    if (handover?.reason !== reason) throw new Error(JSON.stringify(handover));
    return handover;
  });

/** Returns the handover operations, newest first. */
async function listHandovers(): Promise<readonly Operation[]> {
  const json = await operator.must(["operations", "solo", "--output", "json"]);
  const { operations } = JSON.parse(json) as { readonly operations: readonly Operation[] };
  return operations.filter(({ kind }) => kind === "handover");
}

async function expectOwnedByGitOps(): Promise<void> {
  expect((await readCniObject(node)).owner).toBe("gitops");
  expect(await operator.must(["diff", "solo"])).toBe("in-sync\n");
}

step("the node waits for Argo CD, and reports an Application that will never be synced", async () => {
  await installFakeCni(node);
  await lab.enroll(node, documentWith(`${HANDOVER_BLOCKS}${addon}`));
  await operator.waitInService("solo", FIRST_BOOT_TIMEOUT_MS);
  expect((await readCniObject(node)).owner).toBe("bootstrap");
  const { warning } = await waitForReason("WaitingForArgoCD");
  expect(warning).toContain("each time k0s starts, it reapplies the bootstrap manifest site-cni");
  await installFakeArgoCd(node);
  await setArgoApplicationState(node, { sync: "OutOfSync", health: "Missing", isAutomated: false });
  await waitForReason("WillNeverSync");
  expect([await listHandovers(), await isDirectory(CNI_STACK_DIRECTORY)]).toEqual([[], true]);
});

step("a hand-over that loses power after it has moved the stack is completed on the next boot", async () => {
  const before = await readCniObject(node);
  // Power must be cut while k0s is starting. The real k0s takes several seconds to start; the simulator has to be
  // slowed down.
  if (!lab.k0s.isReal) await enableSimulatorFault(node.shell, "slow-start", "30000");
  await setArgoApplicationState(node, { sync: "Synced", health: "Healthy" });
  const isStackMoved = async (): Promise<boolean> => existsSync(join(node.directory, CNI_HANDED_OVER_DIRECTORY));
  await until("the stack to be moved", isStackMoved, { limitMs: FIRST_BOOT_TIMEOUT_MS });
  const isStartingK0s = async (): Promise<boolean | undefined> =>
    (await listHandovers())[0]?.steps.some(({ id, state }) => id === "handover:start" && state === "running");
  await until("k0s to start without the stack", isStartingK0s, { limitMs: FIRST_BOOT_TIMEOUT_MS, everyMs: 500 });
  await node.cut();
  await node.start();
  await waitForReason("HandedOver");
  expect([await isDirectory(CNI_STACK_DIRECTORY), await isDirectory(CNI_HANDED_OVER_DIRECTORY)]).toEqual([false, true]);
  const operation = await eventually("the operation to end", async () => {
    const [newest] = await listHandovers();
    return newest?.phase !== "running" && newest;
  });
  expect(operation).toMatchObject({ phase: "succeeded", requester: { kind: "document" } });
  expect(await readCniObject(node)).toEqual(before);
});

step("GitOps's changes survive a restart of k0s, and the document can no longer edit the stack", async () => {
  await takeOverCniObject(node);
  await operator.must(["restart", "solo", "k0scontroller", "--yes"], FIRST_BOOT_TIMEOUT_MS);
  expect(await apply(`${HANDOVER_BLOCKS.replace("owner: bootstrap", "owner: document")}${addon}`)).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining("manifests[site-cni] was handed over to GitOps"),
  });
  await expectOwnedByGitOps();
});

step("the stack and an uninstalled add-on can leave the document, and the CNI's objects stay", async () => {
  const without = "network: { cni: custom }\n";
  expect((await apply(without)).stderr).toContain("kubectl delete chart -n kube-system k0s-addon-chart-hello");
  await node.kubectl(["delete", "chart", "-n", "kube-system", "k0s-addon-chart-hello"]);
  expect(await apply(without)).toMatchObject({ exitCode: 0 });
  await expectOwnedByGitOps();
});
