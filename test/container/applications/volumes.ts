/** Test cases for the `volumes` block. They need a real k0s, and the provisioner's images in the bundle. */
import { expect } from "bun:test";
import { runCctlOrThrow } from "../cluster-file/run.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";
import { WORKLOAD_IMAGE } from "../harness/workload.ts";

const CONTENT = "order 1001";
const DELETED_DATA = "/var/lib/volumes/.corium-deleted";
const SECOND_PATH = "/srv/volumes";

/** The first machine is the controller. The volume is on the last one, which may be the same. */
const holderName = (site: LifeSite): string => site.file.machines.at(-1)?.name ?? "";
const onHolder = (site: LifeSite, script: string): Promise<string> => site.node(holderName(site)).shell.must(script);
const kubectl = (site: LifeSite, argv: readonly string[], stdin?: string): Promise<string> =>
  site.node(site.file.machines[0]?.name ?? "").kubectl(argv, stdin);

function setVolumes({ file }: LifeSite, volumes: object | undefined): void {
  file.blocks = { ...file.blocks, all: { ...file.blocks.all, volumes } };
}

/** The claim names no class, and the pod does not run as root. */
async function createPodWithClaim(site: LifeSite): Promise<void> {
  const metadata = { name: "notes", namespace: "default" };
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  const volumeMounts = [{ name: "data", mountPath: "/data" }];
  const pod = {
    nodeSelector: { "kubernetes.io/hostname": holderName(site) },
    terminationGracePeriodSeconds: 1,
    securityContext: { runAsUser: 1000 },
    containers: [{ name: "notes", image: WORKLOAD_IMAGE, command: ["sleep", "86400"], volumeMounts }],
    volumes: [{ name: "data", persistentVolumeClaim: { claimName: "notes" } }],
  };
  const items = [
    { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec: claim },
    { apiVersion: "v1", kind: "Pod", metadata, spec: pod },
  ];
  const list = JSON.stringify({ apiVersion: "v1", kind: "List", items });
  await eventually("the pod and its claim to be created", () => kubectl(site, ["apply", "-f", "-"], list));
}

async function expectPodWritesTo(site: LifeSite, directory: string): Promise<void> {
  const write = ["exec", "notes", "--", "sh", "-c", `echo ${CONTENT} | tee /data/orders`];
  await eventually("the pod to write to its volume", () => kubectl(site, write));
  expect(await onHolder(site, `cat ${directory}/pvc-*_default_notes/orders`)).toContain(CONTENT);
  expect(await kubectl(site, ["get", "pv", "-o", "jsonpath={..local.path}"])).toStartWith(directory);
}

export async function expectPendingClaimBindsInService(site: LifeSite): Promise<void> {
  await createPodWithClaim(site);
  setVolumes(site, {});
  expect(await site.apply()).toContain("corium-local becomes the default StorageClass");
  await eventually("the claim to get the class", async () =>
    (await kubectl(site, ["get", "pvc/notes"])).includes("corium-local"),
  );
  // The scheduler can miss that update, and then leaves the pod pending for minutes.
  await kubectl(site, ["delete", "pod/notes"]);
  await createPodWithClaim(site);
  await expectPodWritesTo(site, "/var/lib/volumes");
}

/** The provisioner's own helper pod moves the data aside. */
export async function expectDeletedClaimBroughtBack(site: LifeSite): Promise<void> {
  const [name, { operator }] = [holderName(site), site.lab];
  const findId = async () => /--snapshot (\w+)/.exec(await runCctlOrThrow(operator, ["volume", "list", name]))?.[1];
  const readOrders = () => kubectl(site, ["exec", "notes", "--", "sh", "-c", "cat /data/orders || echo none"]);
  await kubectl(site, ["delete", "pod/notes", "pvc/notes"]);
  const id = await eventually("the node to list the deleted claim", findId);
  await createPodWithClaim(site);
  expect(await eventually("the pod to start on a new volume", readOrders)).toContain("none");
  await kubectl(site, ["delete", "pod/notes"]);
  const restore = ["volume", "restore", name, "default/notes", "--snapshot", id, "--yes"];
  await eventually("the volume to be unmounted and restored", () => runCctlOrThrow(operator, restore));
  await createPodWithClaim(site);
  expect(await eventually("the pod to start on the old data", readOrders)).toContain(CONTENT);
  expect(await findId()).toBeUndefined();
}

export async function expectPathKeptWhileDataExists(site: LifeSite): Promise<void> {
  for (const volumes of [{ path: SECOND_PATH }, undefined]) {
    setVolumes(site, volumes);
    expect(await site.expectRefusal()).toContain("holds the data of volume claims: default/notes");
  }
  setVolumes(site, {});
}

/** An empty, immutable directory is what a node has at the mount point of a missing data disk. */
export async function expectPodWaitsForMissingDisk(site: LifeSite): Promise<void> {
  await kubectl(site, ["delete", "pod/notes"]);
  await onHolder(site, "mount -t tmpfs -o ro missing /var/lib/volumes");
  await createPodWithClaim(site);
  await eventually("the kubelet to refuse the volume", async () =>
    /FailedMount.*does not exist/.test(await kubectl(site, ["describe", "pod/notes"])),
  );
  await onHolder(site, "umount /var/lib/volumes");
  const read = () => kubectl(site, ["exec", "notes", "--", "cat", "/data/orders"]);
  expect(await eventually("the pod to start", read)).toContain(CONTENT);
}

export async function expectBlockRemovedAfterLastClaim(site: LifeSite): Promise<void> {
  await kubectl(site, ["delete", "pod/notes", "pvc/notes", "--wait=false"]);
  const isEmpty = async (...argv: readonly string[]): Promise<boolean> =>
    (await kubectl(site, ["get", ...argv, "-o", "name", "--ignore-not-found"])).trim() === "";
  await eventually("the volume to be deleted", () => isEmpty("pv"));
  const usage = await runCctlOrThrow(site.lab.operator, ["disk", "usage", holderName(site), "/var/lib/volumes"]);
  expect(usage).toContain("the data of deleted claims");
  await runCctlOrThrow(site.lab.operator, ["disk", "delete", holderName(site), DELETED_DATA, "--yes"]);
  expect((await onHolder(site, "ls -A /var/lib/volumes")).trim()).toBe("");
  setVolumes(site, undefined);
  await site.apply();
  await eventually("k0s to delete the provisioner", () => isEmpty("sc/corium-local", "ns/corium-volumes"));
}

export async function expectVolumesInAnotherPath(site: LifeSite): Promise<void> {
  setVolumes(site, { path: SECOND_PATH });
  await site.apply();
  await createPodWithClaim(site);
  await expectPodWritesTo(site, SECOND_PATH);
}

/** The pod still has the volume mounted, and `k0s reset` deletes across mount points. This ends a single node's cluster. */
export async function expectResetKeepsData(site: LifeSite): Promise<void> {
  const [name, { operator }] = [holderName(site), site.lab];
  const reset = ["reset", name, "--destroy-cluster", "--keep-claim"];
  const plan = await runCctlOrThrow(operator, [...reset, "--dry-run"]);
  const [, directory] = /kept:[^]*volume claim default\/notes, in ([^\s;]+)/.exec(plan) ?? [];
  expect(directory).toEndWith("_default_notes");
  await runCctlOrThrow(operator, [...reset, "--confirm", name]);
  await eventually(`${name} to reboot`, async () => (await operator.status(name))?.bootstrapped === false);
  expect(await onHolder(site, `cat ${directory}/orders`)).toContain(CONTENT);
}

/** The last machine must be a worker, which this case powers off. */
export async function expectRemovalPlansNameClaim(site: LifeSite): Promise<void> {
  const name = holderName(site);
  site.file.machines = site.file.machines.slice(0, -1);
  expect(await site.apply("--remove", name, "--dry-run")).toMatch(/kept:[^]*volume claim default\/notes/);
  await site.node(name).cut();
  expect(await site.apply("--remove", name, "--dry-run")).toMatch(/left behind:\n.*volume claim default\/notes/);
}
