/** Steps that change the kubelet's settings through a worker profile. */
import { expect } from "bun:test";
import { getValueAtPath } from "../../../config/path.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";

/** Returns the limit that each running kubelet reports itself. */
const readPidLimits = (site: LifeSite): Promise<readonly unknown[]> =>
  Promise.all(
    site.file.machines.map(async ({ name }) => {
      const configz = await eventually(`the kubelet of ${name} to respond`, () =>
        site.node("c1").kubectl(["get", "--raw", `/api/v1/nodes/${name}/proxy/configz`]),
      );
      return getValueAtPath(JSON.parse(configz), ["kubeletconfig", "podPidsLimit"]);
    }),
  );

export async function expectWorkerProfileLoaded(site: LifeSite): Promise<void> {
  site.file.machines = [
    { name: "c1", number: 11, role: "controller+worker" },
    { name: "w1", number: 21, role: "worker" },
  ];
  await site.bootAndClaim(site.file.machines);
  expect(await site.apply()).not.toContain("worker profile");
  // On a host with cgroup v1, k0s rejects every profile that lacks the last of these settings.
  const values = { podPidsLimit: 512, imageMaximumGCAge: "100h", failCgroupV1: false };
  const workerProfiles = [{ name: "default", values }];
  site.file.blocks.controllers = { ha: undefined, k0s: { patch: { spec: { workerProfiles } } } };
  expect(await site.apply()).toContain("restart k0s on c1, w1, one at a time, to load the worker profile");
  expect(await readPidLimits(site)).toEqual([512, 512]);
  expect(await site.apply()).toContain("no change");
}
