/** Test cases that back up the volume of the shop (shop.ts), and interrupt that. */
import { expect } from "bun:test";
import type { VolumeBackupAnswer } from "../../../api/volume-backup.ts";
import { runCctlOrThrow, startCctl } from "../cluster-file/run.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";
import { listPausedContainers, waitUntilResumed } from "../pause/hold-pause.ts";
import { getShopNode, waitForRowAfter } from "./shop.ts";

/** Replaces restic and cp with scripts that hang during a pause, as a dead destination or disk would. */
const HANG_DURING_PAUSE = ["restic", "cp"]
  .flatMap((program) => [
    `cp /usr/bin/${program} /var/tmp/${program}`,
    `printf '%s\\n' '#!/bin/sh' 'systemctl -q is-active "corium-pause-*" && exec sleep 600' 'exec /var/tmp/${program} "$@"' >/var/tmp/hang-${program}`,
    `chmod +x /var/tmp/hang-${program}`,
    `mount --bind /var/tmp/hang-${program} /usr/bin/${program}`,
  ])
  .join(" && ");

const cctl = (site: LifeSite, ...words: string[]): Promise<string> =>
  runCctlOrThrow(site.lab.operator, [...words, getShopNode(site).name]);

async function readStatus(site: LifeSite): Promise<VolumeBackupAnswer> {
  const argv = ["volume", "list", getShopNode(site).name, "--output", "json"];
  return JSON.parse((await startCctl(site.lab.operator, argv).finished).output) as VolumeBackupAnswer;
}

export async function expectScheduledCopyVerified(site: LifeSite): Promise<void> {
  const before = (await readStatus(site)).lastBackup?.id;
  await getShopNode(site).shell.must("systemctl start --no-block corium-backup.service");
  const { volumes, problem } = await eventually("the scheduled backup to finish", async () => {
    const status = await readStatus(site);
    return status.lastBackup?.id !== before && !status.isRunning && status;
  });
  expect(problem).toBeUndefined();
  expect(volumes).toMatchObject([{ name: "default/shop", good: { consistency: "paused" } }]);
  expect(volumes[0]?.pausedMs).toBeGreaterThan(0);
  expect(await cctl(site, "backup", "check", "--volumes")).toContain("is intact");
}

export async function expectInterruptedCopiesDiscarded(site: LifeSite): Promise<void> {
  const node = getShopNode(site);
  const good = (await readStatus(site)).volumes[0]?.good;
  await node.shell.must(HANG_DURING_PAUSE);
  for (const [command, message] of [
    ["systemctl kill --signal=KILL corium-volume-backup", "was interrupted"],
    ["systemctl stop corium-volume-backup", "was interrupted"],
    ["true", "raise backup.volumes.maxPauseSeconds"],
  ] as const) {
    const { finished } = startCctl(site.lab.operator, ["volume", "backup", node.name]);
    await eventually("the pause to start", async () => (await listPausedContainers(node)).length > 0);
    await node.shell.must(command);
    expect(await finished).toMatchObject({ exitCode: 1, output: expect.stringContaining(message) });
    await waitUntilResumed(node);
    await waitForRowAfter(site, await waitForRowAfter(site, 0));
  }
  expect((await readStatus(site)).volumes[0]?.good).toEqual(good);
  await node.shell.must("umount /usr/bin/restic /usr/bin/cp");
  expect(await cctl(site, "volume", "backup")).toContain("copied, paused for");
}
