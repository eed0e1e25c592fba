import { describe, expect, test } from "bun:test";
import type { OwnedStorage } from "../../lib/core/disk.ts";
import { getRecordedInventory } from "../../test/machines/machines.ts";
import type { ClusterMembership } from "./model.ts";
import { parseMountPoints, listMountPointsToUnmount, parseMountUnit } from "./mounts.ts";
import type { ResetInput } from "./plan.ts";
import { planReset } from "./plan.ts";
import { findOwnEtcdMember, parseEtcdMembers } from "../../k0s/cluster/members.ts";
import { etcdQuorumSize } from "../../k0s/cluster/members.ts";
import { checkMayLeaveCluster } from "./check-leave.ts";

const inventory = getRecordedInventory("blank-pair");
const identityOf = (serial: string) => {
  const found = inventory.disks.find(({ identity }) => identity.serial === serial);
  if (found === undefined) throw new Error(serial);
  return found.identity;
};
const data: OwnedStorage = { kind: "raid", name: "data", uuid: "a", disks: [identityOf("A"), identityOf("B")] };
const vault: OwnedStorage = { ...data, kind: "luks", name: "vault", uuid: "v" };

const input = (more: Partial<ResetInput> = {}): ResetInput => ({
  hostname: "node1",
  standing: { kind: "last" },
  isWipingDisks: false,
  owned: [data],
  inventory,
  mounts: [],
  passphraseVolumes: [],
  ...more,
});
const ids = (more: Partial<ResetInput>): readonly string[] => planReset(input(more)).erase.map(({ id }) => id);
const member = (...reachable: readonly boolean[]): ClusterMembership => ({
  kind: "member",
  member: "node1",
  others: reachable.map((isReachable, index) => ({ name: `node${index + 2}`, isReachable })),
});

describe("planning a reset", () => {
  test("refuses to wipe a data disk with an unreadable sector and names it, but can keep it", () => {
    const unknown = ["/dev/vdb: failed to read the first MiB of the device: Input/output error"];
    const wipeCheck = (isWipingDisks: boolean) =>
      planReset(input({ isWipingDisks, inventory: { ...inventory, unknown } })).mayWipe;
    expect(wipeCheck(true)).toMatchObject({
      ok: false,
      error: {
        code: "unreadable",
        message: expect.stringMatching(/^disk \/dev\/vdb \(.* cannot be fully read: .*first MiB/),
      },
    });
    expect(wipeCheck(false).ok).toBe(true);
    expect(planReset(input({ isWipingDisks: true })).mayWipe.ok).toBe(true);
  });

  test("says that a seed's addresses stay, and warns a clone about the original's seed", () => {
    const mentions = (more: Partial<ResetInput>) =>
      JSON.stringify(planReset(input(more)))
        .match(/addresses from the seed|detach the original's/g)
        ?.join();
    expect(mentions({})).toBeUndefined();
    expect(mentions({ hasSeedLinks: true })).toBe("addresses from the seed");
    expect(mentions({ hasSeedLinks: true, standing: { kind: "clone" } })).toBe("detach the original's");
  });

  test("stops k0s and unmounts everything before k0s reset, and erases the records last", () => {
    expect(ids({})).toEqual(["reset:stop", "reset:unmount", "reset:k0s", "reset:files", "reset:state"]);
    expect(ids({ isWipingDisks: true, owned: [data, vault] })).toEqual([
      "reset:stop",
      "reset:unmount",
      "reset:k0s",
      // A volume on an array is scrubbed before the array.
      "reset:scrub:luks:vault",
      "reset:scrub:raid:data",
      "reset:wipe:A",
      "reset:wipe:B",
      "reset:files",
      "reset:state",
    ]);
  });

  test("never touches kept disks, nor the system disk even if a record lists it", () => {
    const kept = planReset(input());
    expect(kept.erase.flatMap((step) => step.destroys ?? [])).toEqual([]);
    expect(kept.kept.join("\n")).toContain("array data on ");
    const systemDiskRecord: OwnedStorage = { kind: "disk", name: "mad", uuid: "m", disks: [identityOf("SYSTEM")] };
    expect(ids({ isWipingDisks: true, owned: [systemDiskRecord] }).filter((id) => id.startsWith("reset:wipe"))).toEqual(
      [],
    );
  });

  test("reports a disk that was removed instead of trying to wipe it", () => {
    const gone: OwnedStorage = { kind: "disk", name: "old", uuid: "o", disks: [{ serial: "GONE", sizeBytes: 5 }] };
    const { left, erase } = planReset(input({ isWipingDisks: true, owned: [gone] }));
    expect(left.join("\n")).toMatch(/serial GONE.*which is not connected and is not erased: disk old/);
    expect(erase.flatMap((step) => step.destroys ?? [])).toEqual([]);
  });

  test("reports k0s data on a kept disk, because the next node would start with it", () => {
    const mounts = [{ unit: "var-lib-k0s.mount", point: "/var/lib/k0s" }];
    expect(planReset(input({ mounts })).kept.join("\n")).toContain("k0s data on the filesystem");
    expect(planReset(input({ mounts, isWipingDisks: true })).kept.join("\n")).not.toContain(
      "k0s data on the filesystem",
    );
  });

  test("reports each skipped step with its reason", () => {
    const skipped = (standing: ClusterMembership) =>
      planReset(input({ standing, role: "controller" })).skipped.join("\n");
    expect(skipped({ kind: "last" })).toContain("the cluster's only controller");
    expect(skipped({ kind: "worker" })).toContain("cctl drain CONTROLLER --node node1");
    expect(skipped({ kind: "silent", reason: "etcd is away" })).toContain("etcd is away");
    expect(planReset(input({ standing: { kind: "worker" } })).left.join("\n")).toContain("kubectl delete node node1");
  });

  test("drains an etcd member and then leaves, and skips the Node if there is no kubelet", () => {
    const both = planReset(input({ role: "controller+worker", standing: member(true, true) })).leave;
    expect(both.map(({ id }) => id)).toEqual(["reset:drain", "reset:leave"]);
    expect(both[1]).toMatchObject({ member: "node1", node: "node1" });
    const [only, ...more] = planReset(input({ role: "controller", standing: member(true, true) })).leave;
    expect([only?.id, more]).toEqual(["reset:leave", []]);
    expect(only).not.toHaveProperty("node");
  });
});

describe("deciding whether a node may leave its cluster", () => {
  test("refuses the last controller and one that would break quorum, unless the cluster may be destroyed", () => {
    const verdicts: readonly (readonly [ClusterMembership, string | undefined])[] = [
      [{ kind: "none" }, undefined],
      [{ kind: "worker" }, undefined],
      [{ kind: "gone" }, undefined],
      [{ kind: "last" }, "last-controller"],
      [{ kind: "silent", reason: "no answer" }, "quorum"],
      [member(true), undefined],
      [member(false), "quorum"],
      [member(true, true), undefined],
      // The two remaining members both have to be reachable for quorum.
      [member(true, false), "quorum"],
      [member(true, true, false, true), undefined],
      [member(true, true, false, false), "quorum"],
    ];
    for (const [standing, code] of verdicts) {
      const verdict = checkMayLeaveCluster(standing, false);
      expect<unknown>([standing, verdict.ok ? undefined : verdict.error.code]).toEqual([standing, code]);
      expect(checkMayLeaveCluster(standing, true).ok).toBe(true);
    }
    expect([1, 2, 3, 4, 5].map(etcdQuorumSize)).toEqual([1, 2, 2, 3, 3]);
  });

  test("finds the node's own etcd member by peer address, because its name may differ from the node's", () => {
    const members =
      parseEtcdMembers('{"members":{"a":"https://192.0.2.1:2380","node1":"https://[2001:db8::1]:2380"}}') ?? [];
    expect(findOwnEtcdMember(members, { hostname: "node1", peerAddress: "192.0.2.1" })?.name).toBe("a");
    expect(findOwnEtcdMember(members, { hostname: "x", peerAddress: "2001:db8::1" })?.name).toBe("node1");
    expect(findOwnEtcdMember(members, { hostname: "node1" })?.name).toBe("node1");
    expect(findOwnEtcdMember(members, { hostname: "x" })).toBeUndefined();
    for (const text of ["", "[]", '{"members":[]}', '{"members":{}}', "Error: no"])
      expect(parseEtcdMembers(text)).toBeUndefined();
  });
});

describe("choosing what to unmount", () => {
  const mounts = [
    "/dev/vda8 /var ext4 rw 0 0",
    "/dev/md127 /srv/data ext4 rw 0 0",
    "overlay /run/k0s/containerd/a/rootfs overlay rw 0 0",
    "tmpfs /var/lib/k0s/kubelet/pods/p/volumes/secret tmpfs rw 0 0",
    "/dev/md127 /var/lib/k0s/kubelet/pods/p/volumes/with\\040blank ext4 rw 0 0",
    "/dev/vdc /srv/data/more ext4 rw 0 0",
    "/dev/vdd /srv/database ext4 rw 0 0",
    "",
  ].join("\n");

  test("lists only mounts below k0s's directories and the document's mount points, newest first", () => {
    expect(listMountPointsToUnmount(mounts, [{ unit: "srv-data.mount", point: "/srv/data" }])).toEqual([
      "/srv/data/more",
      "/var/lib/k0s/kubelet/pods/p/volumes/with blank",
      "/var/lib/k0s/kubelet/pods/p/volumes/secret",
      "/run/k0s/containerd/a/rootfs",
      "/srv/data",
    ]);
    expect(parseMountPoints(mounts)).toHaveLength(7);
  });

  test("reads the mount point from a mount unit, and none from a masked one", () => {
    expect(parseMountUnit("srv-data.mount", "[Mount]\nWhat=/dev/x\nWhere=/srv/data\n")?.point).toBe("/srv/data");
    expect(parseMountUnit("srv-data.mount", "")).toBeUndefined();
    expect(parseMountUnit("k0s.service", "Where=/srv/data\n")).toBeUndefined();
  });
});

describe("the plan for an encrypted node", () => {
  test("lists the keys and the users' files as erased", () => {
    const { erased, left } = planReset(input({ encryption: { isUnlockedByTpm: true } }));
    expect(erased.join("\n")).toMatch(/encryption keys and the recovery key.*\n.*\/srv, \/mnt, \/opt and \/var/);
    expect(erased.join("\n")).not.toContain("records of kept data disks");
    expect(left).toEqual([]);
  });

  test("warns that the disk records may be lost if the TPM did not unlock this boot", () => {
    const { erased } = planReset(input({ encryption: { isUnlockedByTpm: false } }));
    expect(erased.join("\n")).toContain("records of kept data disks");
  });
});
