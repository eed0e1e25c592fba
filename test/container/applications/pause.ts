/** Test cases that pause the pod of the shop (shop.ts). */
import { expect } from "bun:test";
import type { LifeSite } from "../cluster-life/site.ts";
import { WORKLOAD_IMAGE } from "../harness/workload.ts";
import { holdPause, listPausedContainers, waitUntilResumed } from "../pause/hold-pause.ts";
import { getController, getShopNode, waitForRowAfter } from "./shop.ts";

/** This is long enough for a liveness probe with the default period to fail. */
const LONG_PAUSE_MS = 12_000;

const findVolume = (site: LifeSite): Promise<string> =>
  getShopNode(site).shell.must("ls -d /var/lib/volumes/*_default_shop");

export async function expectPauseStopsWrites(site: LifeSite): Promise<void> {
  const [node, volume] = [getShopNode(site), await findVolume(site)];
  const listContainerIds = (): Promise<string> =>
    getController(site).kubectl(["get", "pods", "-l", "app=shop", "-o", "jsonpath={..containerID}"]);
  const hashFiles = (): Promise<string> => node.shell.must(`sha256sum ${volume}/shop.db*`);
  const ids = await listContainerIds();
  const pause = await holdPause(node, volume);
  expect(await listPausedContainers(node)).toEqual(["database", "web"]);
  const hashes = await hashFiles();
  await Bun.sleep(LONG_PAUSE_MS);
  expect(await hashFiles()).toBe(hashes);
  expect(await pause.finish()).toBe("ok");
  await waitForRowAfter(site, await waitForRowAfter(site, 0));
  expect(await listContainerIds()).toBe(ids);
}

export async function expectPodsResumeAfterKill(site: LifeSite): Promise<void> {
  const node = getShopNode(site);
  await (await holdPause(node, await findVolume(site), { sandbox: "corium-apid" })).kill();
  await waitUntilResumed(node);
  await waitForRowAfter(site, await waitForRowAfter(site, 0));
}

export async function expectShortLivedWriterFailsPause(site: LifeSite): Promise<void> {
  const [node, path] = [getShopNode(site), await findVolume(site)];
  const volumeMounts = [{ name: "data", mountPath: "/data" }];
  const containers = [{ name: "job", image: WORKLOAD_IMAGE, command: ["true"], volumeMounts }];
  const spec = {
    nodeName: node.name,
    restartPolicy: "Never",
    containers,
    volumes: [{ name: "data", hostPath: { path } }],
  };
  // Pod Security allows a hostPath only in this namespace.
  const kubectl = (args: readonly string[], stdin?: string) =>
    getController(site).kubectl([...args, "-n", "kube-system"], stdin);
  const pause = await holdPause(node, path);
  await kubectl(
    ["apply", "-f", "-"],
    JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name: "job" }, spec }),
  );
  await kubectl(["wait", "pod/job", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=2m"]);
  expect(await pause.finish()).toContain("container kube-system/job/job started");
  expect(await listPausedContainers(node)).toEqual([]);
  await kubectl(["delete", "pod/job"]);
}
