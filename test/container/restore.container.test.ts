// budget: 4500 s
/**
 * A single node and an HA cluster are lost, and their backups are restored onto new machines at new addresses.
 * CORIUM_RESTORE_ROUNDS=N restores each backup N times in a row, each time onto another blank machine.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { startChartRepository } from "../qemu/harness/chart-repository.ts";
import { enableSimulatorFault } from "../qemu/harness/inside.ts";
import { testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import {
  renderTestNodeDocument,
  bootContainerCluster,
  FIRST_BOOT_TIMEOUT_MS,
  type TestClusterNodeSpec,
  TEST_CLUSTER_VIP,
} from "../../sandbox/container/cluster.ts";
import { type ContainerLab, createContainerTestLab } from "../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../sandbox/container/node.ts";
import { eventually } from "./harness/eventually.ts";
import { listClusterObjects } from "./harness/objects.ts";
import { fetchWebServerPage, NEEDS_REAL_PODS, renderVolumeChart, renderWebServerManifest } from "./harness/workload.ts";

setDefaultTimeout(2 * FIRST_BOOT_TIMEOUT_MS);

const FIRST_SPARE = 30;
const ROUNDS = Number(process.env["CORIUM_RESTORE_ROUNDS"] ?? "1");
if (!Number.isInteger(ROUNDS) || ROUNDS < 1 || FIRST_SPARE + ROUNDS > 99)
  throw new Error(`CORIUM_RESTORE_ROUNDS must be a whole number from 1 to ${99 - FIRST_SPARE}`);
const rounds = Array.from({ length: ROUNDS }, (_, index) => index + 1);
/** More writes than a cluster makes during a test, so only a raised revision is this far ahead. */
const MANY_WRITES = 20_000;
const SLOW_POLL = { limitMs: 300_000, everyMs: 1000 };

let lab: ContainerLab;
let charts: Awaited<ReturnType<typeof startChartRepository>>;

function useLab(volumeNode: string, options?: { readonly simulatorSpeed: number }): void {
  beforeAll(async () => {
    [lab, charts] = await Promise.all([
      createContainerTestLab(options),
      startChartRepository(renderVolumeChart(volumeNode)),
    ]);
  });
  afterAll(async () => {
    charts.stop();
    await lab.close();
  });
}

const addonFields = (): string =>
  `addons: [{ name: shop, chart: test/hello, version: 1.2.3, namespace: default, repository: { name: test, url: "${charts.url}" } }]\n`;

const write = (name: string, text: string): void => writeFileSync(join(lab.operator.directory, name), text);
const restore = (name: string, ...flags: readonly string[]) =>
  lab.operator.cctl(["restore", name, "backup.age", ...flags], 2 * FIRST_BOOT_TIMEOUT_MS);

async function restoreToEnd(name: string, ...flags: readonly string[]): Promise<string> {
  const printed = await lab.operator.must(
    ["restore", name, "backup.age", "--powered-off", "solo,c1,c2,c3", "--yes", ...flags],
    2 * FIRST_BOOT_TIMEOUT_MS,
  );
  expect(printed).toEndWith("finished: the workload is running\n");
  return printed;
}

async function boot(name: string, number: number): Promise<ContainerNode> {
  const node = await lab.boot(name, number);
  if (lab.k0s.isReal) return node;
  // k0s 1.35 keeps its add-ons in a stack directory, so a restore has more to lose there.
  await enableSimulatorFault(node.shell, "helm-directory");
  await enableSimulatorFault(node.shell, "chart-volume", "shop");
  return node;
}

/** Returns the datastore's revision, which an object that is written gets as its `resourceVersion`. */
async function readRevision(controller: ContainerNode): Promise<number> {
  const name = `revision-${crypto.randomUUID()}`;
  await controller.kubectl(["apply", "-f", "-"], `{ apiVersion: v1, kind: ConfigMap, metadata: { name: ${name} } }`);
  return Number(await controller.kubectl(["get", "configmap", name, "-o", "jsonpath={.metadata.resourceVersion}"]));
}

/** Makes the backup once everything runs, and returns the objects that are in it. */
async function backUp(controller: ContainerNode): Promise<readonly string[]> {
  const phase = ["get", "pvc", "shop-data", "-n", "default", "-o", "jsonpath={.status.phase}"];
  await until(
    "the add-on's claim is bound",
    async () => (await controller.kubectl(phase).catch(() => "")) === "Bound",
    SLOW_POLL,
  );
  if (lab.k0s.isReal) {
    expect(await fetchWebServerPage(controller, "shop")).toBe("shop\n");
    await controller.kubectl(["wait", "-A", "--all", "--for=condition=Available", "--timeout=170s", "deployments"]);
  }
  const before = await listClusterObjects(controller, lab.k0s);
  await lab.operator.must(["backup", controller.name, "--file", "backup.age"], FIRST_BOOT_TIMEOUT_MS);
  const after = new Set(await listClusterObjects(controller, lab.k0s));
  await controller.kubectl(["apply", "-f", "-"], "{ apiVersion: v1, kind: Namespace, metadata: { name: made-later } }");
  const objects = before.filter((object) => after.has(object));
  for (const name of [
    "ServiceAccount kube-system/kube-proxy",
    "ServiceAccount kube-system/kube-router",
    "PersistentVolumeClaim default/shop-data",
  ])
    expect(objects).toContainEqual(expect.stringContaining(`${name} `));
  return objects;
}

async function listReadyNodes(controller: ContainerNode): Promise<readonly string[]> {
  const { items } = JSON.parse(await controller.kubectl(["get", "nodes", "-o", "json"])) as {
    items: { metadata: { name: string }; status?: { conditions?: { type: string; status: string }[] } }[];
  };
  return items
    .filter(
      (node) => node.status?.conditions?.some(({ type, status }) => type === "Ready" && status === "True") === true,
    )
    .map(({ metadata }) => metadata.name);
}

/**
 * Checks the restored cluster. The first checks do not wait, because the cluster must be usable as soon as the command
 * has finished.
 */
async function expectRestored(
  node: ContainerNode,
  objects: readonly string[],
  nodes: readonly string[],
): Promise<void> {
  expect(await listReadyNodes(node)).toEqual(nodes);
  if (lab.k0s.isReal) {
    await node.kubectl(["wait", "-A", "--all", "--for=condition=Available", "--timeout=0", "deployments"]);
    expect(await fetchWebServerPage(node, "shop")).toBe("shop\n");
    // A new pod on each Node reaches the add-on by its DNS name.
    for (const name of nodes) await node.kubectl(["apply", "-f", "-"], renderWebServerManifest(`on-${name}`, name));
    for (const name of nodes) expect(await fetchWebServerPage(node, "shop", `on-${name}`)).toBe("shop\n");
  }
  const present = new Set(await listClusterObjects(node, lab.k0s));
  expect(objects.filter((object) => !present.has(object))).toEqual([]);
  expect([...present].filter((object) => object.includes("made-later"))).toEqual([]);
}

const failedChecks = async (name: string): Promise<readonly unknown[] | undefined> =>
  (await lab.operator.status(name))?.health.checks.filter(({ ok }) => !ok);

describe("a single node", () => {
  // k0s can prune restored objects in its first seconds. A faster simulator could miss that race on a busy host.
  useLab("solo", { simulatorSpeed: 1 });
  const solo: TestClusterNodeSpec = { name: "solo", number: 11, role: "single" };
  let objects: readonly string[];
  let current: ContainerNode;

  beforeAll(async () => {
    current = await boot(solo.name, solo.number);
    await lab.enroll(current, renderTestNodeDocument({ ...solo, fields: addonFields() }, [solo]));
    await lab.operator.waitInService(solo.name, FIRST_BOOT_TIMEOUT_MS);
    objects = await backUp(current);
  });

  test.each(rounds)("is restored onto a new machine with every object of its backup, round %d", async (round) => {
    const spare = await boot(`spare-${round}`, FIRST_SPARE + round);
    await lab.enroll(spare);
    if (round === 1) {
      const refused = await restore(spare.name, "--yes");
      expect([refused.exitCode, refused.stderr]).toEqual([
        1,
        expect.stringContaining(`solo (${current.address}) is reachable`),
      ]);
    }
    const revision = await readRevision(current);
    await lab.destroy(current);
    current = spare;
    expect((await restore(spare.name, "--yes")).stderr).toContain("not confirmed as powered off: solo");
    await restoreToEnd(spare.name);
    await expectRestored(spare, objects, ["solo"]);
    expect(await readRevision(spare)).toBeGreaterThan(revision + MANY_WRITES);
    expect(await failedChecks(spare.name)).toEqual([]);
  });

  testNeeding(
    [NEEDS_REAL_PODS],
    "restarts its containers in a restore in service, and a new Service then works",
    async () => {
      const containers = ["get", "pods", "-l", "app=shop", "-o", "jsonpath={..containerID} {..restartCount}"];
      rmSync(join(lab.operator.directory, "backup.age"));
      await lab.operator.must(["backup", current.name, "--file", "backup.age"], FIRST_BOOT_TIMEOUT_MS);
      const before = await current.kubectl(containers);
      await restoreToEnd(current.name);
      expect(await fetchWebServerPage(current, "shop")).toBe("shop\n");
      expect(await current.kubectl(containers)).not.toBe(before);
      await current.kubectl(["apply", "-f", "-"], renderWebServerManifest("later"));
      expect(await fetchWebServerPage(current, "later")).toBe("later\n");
    },
  );
});

describe("a controller with a worker", () => {
  useLab("w1");

  testNeeding(
    [NEEDS_REAL_PODS],
    "is restored in service, and the worker's containers keep running and see changes",
    async () => {
      const [controller] = (await bootContainerCluster(lab, [
        { name: "c1", number: 11, role: "controller+worker", fields: `storage: { type: sqlite }\n${addonFields()}` },
        { name: "w1", number: 21, role: "worker" },
      ])) as [ContainerNode];
      const onWorker = ["get", "pods", "-A", "--field-selector=spec.nodeName=w1", "-o", "jsonpath={..containerID}"];
      const listContainers = async () => (await controller.kubectl(onWorker)).split(" ").toSorted();
      await backUp(controller);
      const before = await listContainers();
      // These writes take the worker's watches far past the backup's revision.
      const later = Array.from({ length: 1000 }, (_, index) => ({
        apiVersion: "v1",
        kind: "Service",
        metadata: { name: `lost-${index}` },
        spec: { type: "ExternalName", externalName: "example.com" },
      }));
      await controller.kubectl(["create", "-f", "-"], JSON.stringify({ apiVersion: "v1", kind: "List", items: later }));
      await restoreToEnd(controller.name);
      expect(await listContainers()).toEqual(before);
      await controller.kubectl(["apply", "-f", "-"], renderWebServerManifest("later", "w1"));
      expect(await fetchWebServerPage(controller, "later", "shop")).toBe("later\n");
    },
  );
});

describe("an HA cluster", () => {
  useLab("w1");
  const controllers = [1, 2, 3].map((at): TestClusterNodeSpec => ({
    name: `c${at}`,
    number: 10 + at,
    role: "controller+worker",
  }));
  const members: readonly TestClusterNodeSpec[] = [...controllers, { name: "w1", number: 21, role: "worker" }];
  let nodes: readonly ContainerNode[];
  let objects: readonly string[];
  let current: ContainerNode | undefined;
  let printed = "";
  let revision: number;

  const documentFor = (member: TestClusterNodeSpec, token?: string): string =>
    renderTestNodeDocument(
      { ...member, fields: member.role === "worker" ? "" : addonFields() },
      members,
      token,
    ).replace(/authPass: \w+/, "authPassFrom: { file: /etc/corium/secrets/vrrp }");
  const etcdMembers = async (node: ContainerNode): Promise<object> =>
    (JSON.parse(await node.shell.must("k0s etcd member-list")) as { members: object }).members;
  const addresses = (node: ContainerNode): Promise<string> => node.shell.must("ip -o addr");

  beforeAll(async () => {
    // cctl sends the secrets in the `secrets` directory next to the document.
    const secrets = join(lab.operator.directory, "secrets");
    mkdirSync(secrets);
    write("secrets/vrrp", "s3gm3nt1");
    nodes = await bootContainerCluster(lab, members, { boot, documentFor });
    rmSync(secrets, { recursive: true });
    const [first] = nodes as [ContainerNode];
    await until("all Nodes are Ready", async () => (await listReadyNodes(first)).length === members.length, SLOW_POLL);
    // The restore plan lists these objects and deletes them, so that the old controllers can rejoin.
    const deleted = /^(?:Node|CSINode|EtcdMember) c\d /;
    // Until the new controller registers its Node, k0s may count only the worker. It then deletes CoreDNS's
    // PodDisruptionBudget, and later creates it again with a new UID.
    const dnsBudget = "PodDisruptionBudget kube-system/coredns ";
    objects = (await backUp(first)).filter((object) => !deleted.test(object) && !object.startsWith(dnsBudget));
    revision = await readRevision(first);
    await Promise.all(nodes.slice(0, controllers.length).map((node) => node.cut()));
  });

  test.each(rounds)("is restored onto a new machine, and its worker rejoins by itself, round %d", async (round) => {
    if (current !== undefined) await lab.destroy(current);
    const member: TestClusterNodeSpec = {
      name: `spare-${round}`,
      number: FIRST_SPARE + round,
      role: "controller+worker",
    };
    const spare = (current = await boot(member.name, member.number));
    await lab.enroll(spare);
    write("spare.yaml", documentFor(member));
    printed = await restoreToEnd(spare.name, "--config", "spare.yaml");
    await expectRestored(spare, objects, [spare.name, "w1"]);
    // k0s sometimes loses the budget to a race, which the manifest watch then repairs.
    if (lab.k0s.isReal)
      await eventually("CoreDNS to have its budget", () => spare.kubectl(["get", "pdb/coredns", "-n", "kube-system"]));
    const previous = revision;
    revision = await readRevision(spare);
    expect(revision).toBeGreaterThan(previous + MANY_WRITES);
    expect(await etcdMembers(spare)).toEqual({ [spare.name]: `https://${spare.address}:2380` });
    expect(await addresses(spare)).toContain(` ${TEST_CLUSTER_VIP}/`);
    for (const { address } of nodes.slice(0, controllers.length)) expect(printed).toContain(`cctl reset ${address} `);
    await until(
      "both nodes are healthy",
      async () => [await failedChecks(spare.name), await failedChecks("w1")].flat().length === 0,
      SLOW_POLL,
    );
  });

  test("fences two stale controllers that return together, and they rejoin with the printed commands", async () => {
    if (current === undefined) throw new Error("this test continues from the restore of the HA cluster");
    const restored = current;
    const returning = nodes.slice(1, controllers.length);
    await Promise.all(returning.map((node) => node.start()));
    for (const node of returning) {
      await node.console.expect(new RegExp(`problem: the cluster was restored on ${restored.name}`), SLOW_POLL.limitMs);
      await node.shell.must(
        `while [ -n "$(systemctl show -P Job k0scontroller)" ]; do sleep 1; done`,
        SLOW_POLL.limitMs,
      );
      expect(await node.shell.must("systemctl show -P ActiveState k0scontroller")).toMatch(/^(?:inactive|failed)\s*$/);
      expect(await node.shell.must("ss -Hltn sport = :2380 or sport = :6443")).toBe("");
      expect(await addresses(node)).not.toContain(` ${TEST_CLUSTER_VIP}/`);
    }

    const command = (start: string): readonly string[] =>
      printed
        .split("\n")
        .find((line) => line.startsWith(`  cctl ${start} `))
        ?.trim()
        .split(" ")
        .slice(1) ?? [];
    write("vrrp", "s3gm3nt1");
    await lab.operator.must(command("join-token"));
    for (const node of returning)
      await lab.operator.must(
        [...command(`reset ${node.address}`), "--yes", "--confirm", node.name],
        FIRST_BOOT_TIMEOUT_MS,
      );
    for (const node of returning) {
      await node.console.expect(/reset complete/, SLOW_POLL.limitMs);
      const member = { name: node.name, number: 0, role: "controller+worker" } as const;
      write(
        `${node.name}.yaml`,
        `${documentFor(member)}join: { tokenFrom: { file: /etc/corium/secrets/join-token } }\n`,
      );
      const [, code = "", fingerprint = ""] = await node.console.expect(
        /--code (\S+) --fingerprint (\S{50})/,
        SLOW_POLL.limitMs,
      );
      // The console prints this before or after the claim line, depending on whether the daemon or bootstrap is first.
      await node.console.expect(/waiting: .*this node was reset/, SLOW_POLL.limitMs, { fromStart: true });
      const claim = ["--code", code, "--fingerprint", fingerprint, "--name", node.name, "--yes"];
      await lab.operator.must([...command(`enroll ${node.address}`), ...claim], FIRST_BOOT_TIMEOUT_MS);
      await lab.operator.waitInService(node.name, FIRST_BOOT_TIMEOUT_MS);
      expect(await node.kubectl(["get", "pvc", "-n", "default", "-o", "name"])).toContain("shop-data");
      expect(await node.kubectl(["get", "namespaces", "-o", "name"])).not.toContain("made-later");
    }
    expect(Object.keys(await etcdMembers(restored)).toSorted()).toEqual(["c2", "c3", restored.name]);
  });
});
