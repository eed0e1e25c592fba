/** Test cases that continue from a running shop (shop.ts), and restore its claim on the node that has it. */
import { expect } from "bun:test";
import { existsSync } from "node:fs";
import type { VolumeSnapshotsAnswer } from "../../../api/volume-restore.ts";
import { runProgramOrThrow } from "../../../sandbox/container/process.ts";
import { runCctlOrThrow, startCctl } from "../cluster-file/run.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";
import { expectShopRestored, getShopNode, waitForRowAfter } from "./shop.ts";

const CLAIM = "default/shop";
/** CAP_NET_RAW, as `setcap` stores it. */
const FILE_CAPABILITY = "0sAQAAAgAgAAAAAAAAAAAAAAAAAAA=";
const DESCRIBE_FILES =
  "stat -c '%n %u:%g %a %F' . marked marked/*; cat marked/file; getfattr -d -m - marked marked/file";

/** Runs a script in the shop's volume with this machine's programs, because a node has no setfattr. */
const runInVolume = (site: LifeSite, script: string): Promise<string> =>
  runProgramOrThrow(["sh", "-ec", `cd ${getShopNode(site).directory}/var/lib/volumes/pvc-*_default_shop; ${script}`]);

/** Runs `restore`, which must back up the shop and restore it, and expects that no sandbox has cost a file its attributes. */
export async function expectAttributesKept(site: LifeSite, restore: (site: LifeSite) => Promise<void>): Promise<void> {
  // The kubelet leaves these modes alone when it applies the pod's fsGroup, but it removes setuid bits and capabilities.
  const before = await runInVolume(
    site,
    `rm -rf marked; mkdir marked; echo first >marked/file; chown -R 1234:2000 marked; chmod 2770 marked; chmod 660 marked/file
     setfattr -n user.shop -v one marked marked/file; setfattr -n trusted.shop -v two marked/file; ${DESCRIBE_FILES}`,
  );
  await restore(site);
  expect(await runInVolume(site, DESCRIBE_FILES)).toBe(before);
}

/** The new machine loses the repositories' passwords with its power, and the running cctl must send them again. */
export async function expectRestoreSurvivesPowerLoss(site: LifeSite, newName?: string): Promise<void> {
  let isOver = false;
  const cutDuringDownload = async (): Promise<boolean> => {
    for (; !isOver; await Bun.sleep(20)) {
      // There is no node between the old machine and the new one.
      const node = await Promise.try(getShopNode, site).catch(() => undefined);
      if (node === undefined || !existsSync(`${node.directory}/var/lib/volumes/.corium-restore`)) continue;
      await node.cut();
      await node.start();
      return true;
    }
    return false;
  };
  const restored = expectShopRestored(site, newName).finally(() => (isOver = true));
  expect((await Promise.all([cutDuringDownload(), restored]))[0]).toBe(true);
}

export async function expectClaimRestoredAlone(site: LifeSite): Promise<void> {
  const [{ operator }, node, controller] = [site.lab, getShopNode(site), site.node(site.file.machines[0]?.name ?? "")];
  const scale = (replicas: number) => controller.kubectl(["scale", "deployment/shop", `--replicas=${replicas}`]);
  const before = await runInVolume(
    site,
    `rm -rf marked; mkdir marked; cd marked; echo first >file; mkfifo pipe; chown -R 1234:4321 .; chmod 2750 .; chmod 6750 file
     setfattr -n user.shop -v one . file; setfattr -n trusted.shop -v two file
     setfattr -n security.capability -v ${FILE_CAPABILITY} file; cd ..; ${DESCRIBE_FILES}`,
  );
  await runCctlOrThrow(operator, ["volume", "backup", node.name]);
  await runInVolume(site, "echo second >marked/file; touch marked/later");
  await runCctlOrThrow(operator, ["volume", "backup", node.name]);
  const listed = await operator.must(["volume", "snapshots", node.name, CLAIM, "--output", "json"]);
  const id = (JSON.parse(listed) as VolumeSnapshotsAnswer).snapshots[1]?.id ?? "";
  const restore = ["volume", "restore", node.name, CLAIM, "--snapshot", id, "--yes"];
  expect((await startCctl(operator, restore).finished).output).toContain("is in use by container default/shop-");

  await scale(0);
  await eventually("the pod to release the volume", () => operator.must([...restore, "--dry-run"]));
  const killDuringDownload = async (unit: string) => {
    const run = startCctl(operator, restore);
    await node.shell.must(
      `until [ -d /var/lib/volumes/.corium-restore ]; do sleep 0.02; done; systemctl kill --signal=KILL ${unit}`,
    );
    return run.finished;
  };
  expect((await killDuringDownload("corium-volume-restore")).output).toContain("interrupted");
  expect(await runInVolume(site, "cat marked/file")).toBe("second\n");
  expect((await killDuringDownload("corium-apid")).exitCode).toBe(0);
  expect(await runInVolume(site, DESCRIBE_FILES)).toBe(before);

  const all = await operator.must(["volume", "snapshots", node.name, CLAIM, "--output", "json"]);
  const safety = (JSON.parse(all) as VolumeSnapshotsAnswer).snapshots.find(({ isSafetyCopy }) => isSafetyCopy);
  await runCctlOrThrow(operator, restore.with(restore.indexOf(id), safety?.id ?? ""));
  expect(await runInVolume(site, "cat marked/file")).toBe("second\n");
  await runCctlOrThrow(operator, [...restore, "--no-backup"]);
  await scale(1);
  await waitForRowAfter(site, await waitForRowAfter(site, 0));
}
