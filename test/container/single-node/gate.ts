/** Test cases for the upgrade's health gate B across real reboots. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import type { RecordedKubernetesHealth } from "../../../supervisor/upgrade/regressions.ts";
import { testNeeding } from "../../runner/needs.ts";
import { until } from "../../../sandbox/until.ts";
import { FIRST_BOOT_TIMEOUT_MS } from "../../../sandbox/container/cluster.ts";
import type { ContainerLab } from "../../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { fetchWebServerPage, NEEDS_REAL_PODS, renderWebServerManifest, WORKLOAD_IMAGE } from "../harness/workload.ts";

const KUBELET_DIRECTORY = "/var/lib/kubelet/pod-resources";
const BROKEN_NETWORK = "/etc/cni/net.d/00-broken.conflist";

async function runGate(node: ContainerNode, ...args: readonly (string | number)[]): Promise<unknown> {
  const bun = "BUN_BE_BUN=1 /usr/bin/corium --config=/dev/null run --no-install --no-env-file";
  return JSON.parse(await node.shell.must(`${bun} /var/gate/gate.main.js ${args.join(" ")}`, FIRST_BOOT_TIMEOUT_MS));
}

const waitFor = (what: string, condition: () => Promise<boolean>) =>
  until(what, () => condition().catch(() => false), { limitMs: FIRST_BOOT_TIMEOUT_MS, everyMs: 500 });

const waitUntilNodeIsReady = (lab: ContainerLab) =>
  waitFor("the Node to be ready", async () => (await lab.operator.status("solo"))?.kubernetes?.nodeReady === true);

const apply = (node: ContainerNode, object: object) => node.kubectl(["apply", "-f", "-"], JSON.stringify(object));
const container = (name: string, script: string) => ({ name, image: WORKLOAD_IMAGE, command: ["sh", "-c", script] });

/** Starts a working web server, and two pods that are already broken before the upgrade. */
async function startWorkload(node: ContainerNode): Promise<void> {
  const pod = (name: string, main: object) =>
    apply(node, {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name },
      spec: { terminationGracePeriodSeconds: 0, containers: [main] },
    });
  await node.kubectl(["apply", "-f", "-"], renderWebServerManifest("web"));
  await fetchWebServerPage(node, "web");
  await pod("crashing", container("main", "sleep 2; exit 1"));
  await pod("unready", { ...container("main", "sleep 1d"), readinessProbe: { tcpSocket: { port: 1 } } });
  const restarts = ["get", "pod", "crashing", "-o", "jsonpath={.status.containerStatuses[0].restartCount}"];
  await waitFor("a crash loop", async () => Number(await node.kubectl(restarts)) >= 2);
}

async function recordHealth(lab: ContainerLab, node: ContainerNode): Promise<void> {
  const outdir = join(node.directory, "var/gate");
  await Bun.build({ entrypoints: [join(import.meta.dir, "gate.main.ts")], target: "bun", outdir });
  await waitUntilNodeIsReady(lab);
  if (lab.k0s.isReal) await startWorkload(node);
  expect((await runGate(node, "record")) as RecordedKubernetesHealth).not.toHaveProperty("notReady");
}

export function registerGateCases(lab: ContainerLab, node: ContainerNode): void {
  let recording: Promise<void> | undefined;
  const recordOnce = (): Promise<void> => (recording ??= recordHealth(lab, node));

  test("a boot with a dead kubelet fails the gate, and status shows the Node as not ready", async () => {
    await recordOnce();
    await node.shell.must(
      `rm -rf ${KUBELET_DIRECTORY}; mkdir -p $(dirname ${KUBELET_DIRECTORY}); touch ${KUBELET_DIRECTORY}`,
    );
    await node.reboot();
    await waitFor(
      "k0s to answer",
      async () => (await node.shell.run("k0s status && k0s kubectl get --raw /readyz")).exitCode === 0,
    );
    const why = "the kubelet has not reported since this boot";
    const [outcome, status] = [await runGate(node, "check", 3, 0), await lab.operator.status("solo")];
    await node.shell.must(`rm ${KUBELET_DIRECTORY}`);
    expect(outcome).toEqual(expect.stringContaining(why));
    expect(status?.kubernetes).toMatchObject({ nodeReady: false, nodeMessage: why });
  });

  testNeeding(
    [NEEDS_REAL_PODS],
    "a boot with a broken pod network fails the gate although the Node is Ready",
    async () => {
      await recordOnce();
      const config = JSON.stringify({ cniVersion: "1.0.0", name: "broken", plugins: [{ type: "missing" }] });
      await node.reboot();
      // containerd, which starts many seconds later, takes the first file by name.
      await node.shell.must(`mkdir -p $(dirname ${BROKEN_NETWORK}); echo '${config}' >${BROKEN_NETWORK}`);
      await waitUntilNodeIsReady(lab);
      const outcome = await runGate(node, "check", 30, 0);
      await node.shell.must(`rm ${BROKEN_NETWORK}`);
      expect(outcome).toEqual(expect.stringMatching(/previously running pods are not running: .*default\/web-/));
    },
  );

  test("a good boot passes the gate, also with pods that were broken before", async () => {
    await recordOnce();
    await node.reboot();
    expect(await runGate(node, "check", 400, 2)).toEqual("passed");
  });

  testNeeding([NEEDS_REAL_PODS], "a good boot passes the gate while a CronJob runs every minute", async () => {
    await recordOnce();
    // The init container keeps each pod waiting for longer than the gate pauses between two checks.
    const pod = {
      restartPolicy: "Never",
      initContainers: [container("init", "sleep 10")],
      containers: [container("main", "true")],
    };
    const spec = { schedule: "* * * * *", jobTemplate: { spec: { template: { spec: pod } } } };
    await apply(node, { apiVersion: "batch/v1", kind: "CronJob", metadata: { name: "report" }, spec });
    await runGate(node, "record");
    await node.reboot();
    expect(await runGate(node, "check", 400, 70)).toEqual("passed");
    expect(await node.kubectl(["get", "pods", "--field-selector=status.phase=Succeeded"])).toContain("report-");
  });
}
