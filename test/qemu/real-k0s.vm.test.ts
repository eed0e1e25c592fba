// budget: 5400 s
// needs: a real k0s to run pods, wireguard-go, socat
/** Runs pods on a real k0s in the real image (real-k0s/site.ts). Each case continues from the previous one. */
import { afterAll, expect } from "bun:test";
import { parse } from "yaml";
import type { EventRecord } from "../../api/records.ts";
import { createContainerTestLab } from "../../sandbox/container/lab.ts";
import { until } from "../../sandbox/until.ts";
import { NEEDS_REAL_PODS, renderWebServerManifest } from "../container/harness/workload.ts";
import { testNeeding } from "../runner/needs.ts";
import { buildTestRelease } from "./harness/releases.ts";
import { serveFreshImage } from "./real-k0s/fresh-image.ts";
import { GREEDY_COMMANDS, type PodContents, renderPod, renderShop } from "./real-k0s/pods.ts";
import { probeDuring } from "./real-k0s/probe.ts";
import { type RealK0sSite, SLOW_MS, VOLUMES_PATH, openRealK0sSite } from "./real-k0s/site.ts";

let site: RealK0sSite;
let closeLab: (() => Promise<void>) | undefined;
afterAll(() => closeLab?.());

const testSite = (name: string, run: () => Promise<void>) => testNeeding([NEEDS_REAL_PODS], name, run, 2 * SLOW_MS);
const cctl = (...words: string[]) => site.lab.operator.must(words, SLOW_MS);
const create = (manifest: string) => site.kubectl(["create", "-f", "-"], manifest);
const readVolume = (file: string) => site.worker.shell.must(`cat ${VOLUMES_PATH}/*_default_shop/${file}`);

async function eventually<T>(what: string, check: () => Promise<T | undefined | false>): Promise<T> {
  let lastError: unknown;
  const attempt = () => check().catch((error: unknown) => void (lastError = error));
  return until(what, attempt, { limitMs: SLOW_MS / 2, everyMs: 5000 }).catch((error: unknown) => {
    throw new Error(`${String(error)}\n${String(lastError)}`);
  });
}

const fetchFromPod = (from: string, url: string) =>
  eventually(url, () => site.kubectl(["exec", `deployment/${from}`, "--", "wget", "-qT", "10", "-O", "-", url]));

/** Proves from the controller's pod that the shop runs, and returns the length of its rows. */
async function waitUntilShopWrites() {
  const before = await fetchFromPod("till", "http://shop/rows");
  await eventually("a new row", async () => (await fetchFromPod("till", "http://shop/rows")).length > before.length);
  return before.length;
}

/** Runs the pod in kube-system, where Pod Security allows a hostPath. */
async function runToCompletion(name: string, contents: PodContents) {
  const kubectl = (args: readonly string[], stdin?: string) => site.kubectl([...args, "-n", "kube-system"], stdin);
  const readPhase = async () => JSON.parse(await kubectl(["get", "pod", name, "-o", "json"])).status.phase;
  await kubectl(["create", "-f", "-"], renderPod(name, "worker", contents));
  await eventually(`${name} to end`, async () => ["Succeeded", "Failed"].includes(await readPhase()));
  return eventually(`the log of ${name}`, () => kubectl(["logs", name]));
}

testSite("pods on both nodes reach each other through DNS and Services, over the mesh", async () => {
  const lab = await createContainerTestLab();
  closeLab = () => lab.close();
  site = await openRealK0sSite(lab);
  await create(renderWebServerManifest("till", "controller"));
  await create(renderShop("worker"));
  await waitUntilShopWrites();
  const readSentBytes = async () => Number(await site.worker.shell.must("cat /sys/class/net/wg0/statistics/tx_bytes"));
  await site.worker.shell.must(`cd ${VOLUMES_PATH}/*_default_shop && truncate -s 2M large`);
  const sentBefore = await readSentBytes();
  expect(await site.kubectl(["exec", "deployment/till", "--", "sh", "-c", "wget -qO- shop/large | wc -c"])).toBe(
    "2097152",
  );
  expect((await readSentBytes()) - sentBefore).toBeGreaterThan(2_097_152);
  expect(await fetchFromPod("shop", "http://till")).toBe("till");
  expect(await site.worker.shell.must(`findmnt -no TARGET -T ${VOLUMES_PATH}`)).toBe("/srv/data");
});

testSite("a backup pauses the writing pod, and copies its volume", async () => {
  await cctl("volume", "backup", "worker");
  expect(JSON.parse(await cctl("volume", "list", "worker", "--output", "json")).volumes).toMatchObject([
    { name: "default/shop", good: { consistency: "paused" } },
  ]);
  expect(await cctl("backup", "check", "--volumes", "worker")).toContain("is intact");
  await waitUntilShopWrites();
});

async function waitForEventAbout(node: string, pod: string) {
  return eventually(`an event about ${pod}`, async () => {
    const lines = (await cctl("events", node, "--output", "json")).trim().split("\n");
    const events = lines.map((line): EventRecord => JSON.parse(line));
    return events.find(({ message }) => message.includes(`pod default/${pod} `))?.message;
  });
}

function testGreedyPods(settings: string, events: Record<"memory" | "pids", RegExp>, prepare: () => Promise<void>) {
  for (const resource of ["memory", "pids"] as const)
    testSite(`with ${settings}, a pod that takes all ${resource} is stopped, and every API responds`, async () => {
      if (resource === "memory") await prepare();
      const listShopContainers = () =>
        site.kubectl(["get", "pods", "-l", "app=shop", "-o", "jsonpath={..containerID}"]);
      const neighbours = await listShopContainers();
      for (const machine of site.vms) {
        const node = machine.name;
        const pod = `${resource}-${node}-${settings.replaceAll(" ", "-")}`;
        // The kubelet admits no pod without requests while it reports MemoryPressure.
        await site.kubectl(["wait", `node/${node}`, "--for=condition=MemoryPressure=False", "--timeout=10m"]);
        const { rounds, failures } = await probeDuring(site, machine, async () => {
          await create(renderPod(pod, node, { container: { command: GREEDY_COMMANDS[resource] } }));
          expect(await waitForEventAbout(node, pod)).toMatch(events[resource]);
          await waitUntilShopWrites();
          await site.kubectl(["delete", "pod", pod]);
        });
        expect({ failures, hasProbed: rounds > 0 }).toEqual({ failures: [], hasProbed: true });
      }
      expect(await listShopContainers()).toBe(neighbours);
    });
}

testGreedyPods("a default document", { memory: /evicted|killed/, pids: /denied new processes/ }, async () => undefined);

testSite("a reboot lets the writing pod exit cleanly, does not wait for konnectivity, and keeps the rows", async () => {
  const { worker } = site;
  const rows = await waitUntilShopWrites();
  worker.console.skip();
  await cctl("reboot", "worker", "--yes");
  await worker.console.expect(/reboot: Restarting system/, SLOW_MS);
  await worker.waitForBoot();
  expect(await waitUntilShopWrites()).toBeGreaterThan(rows);
  expect((await readVolume("life")).split("\n").slice(-4)).toEqual(["hook", "term", "exit", "start"]);
  const log = await worker.shell.must("journalctl -b -1 -o cat -u corium-pods");
  expect(log).toMatch(/konnectivity-agent: stopped after \d+ s \(grace period: 2 s\)/);
});

for (const source of ["pulled", "imported"])
  testSite(`an image that was ${source} just before a power loss still runs`, async () => {
    const { registries, bundle, stop, ...contents } = serveFreshImage(source);
    site.lab.onClose(stop);
    const { images = [] } = site.documentOf("worker");
    // Without periodic writeback, the result does not depend on how long an emulated machine takes.
    await site.worker.shell.must("sysctl -w vm.dirty_writeback_centisecs=0");
    await site.apply("worker", source === "pulled" ? { registries } : { images: [...images, bundle] });
    expect(await runToCompletion(`${source}-before`, contents)).toBe(source);
    stop();
    await site.worker.cutPower();
    await waitUntilShopWrites();
    expect(await runToCompletion(`${source}-after`, contents)).toBe(source);
  });

// With a reservation, the processes can use up the pods' memory before they reach the PID limit.
testGreedyPods(
  "the settings of cluster init",
  { memory: /evicted|killed/, pids: /evicted|denied new processes/ },
  async () => {
    const { controllers, workers } = parse(await cctl("cluster", "init", "--output-file", "-"));
    const readAllocatable = () => site.kubectl(["get", "node/worker", "-o", "jsonpath={.status.allocatable.memory}"]);
    const before = await readAllocatable();
    await site.apply("worker", { node: { name: "worker", kubelet: workers.node.kubelet } });
    await eventually("the reservation to take effect", async () => (await readAllocatable()) !== before);
    expect(Number.parseInt(await readAllocatable(), 10)).toBeGreaterThan(1024 * 1024);
    if (site.vms.length > 1)
      await site.apply("controller", { node: { name: "controller", kubelet: controllers.node.kubelet } });
    await waitUntilShopWrites();
  },
);

testSite("an upgrade of the worker keeps the pod's data, and the pod runs again", async () => {
  const { lab } = site;
  const rows = await waitUntilShopWrites();
  const next = await buildTestRelease(lab.operator.directory, "9.0.0-dev", { buildOptions: lab.k0s.argv });
  await cctl("upgrade", "worker", next.path, "--yes");
  expect(await cctl("status", "worker")).toContain("9.0.0-dev");
  expect(await waitUntilShopWrites()).toBeGreaterThan(rows);
});
