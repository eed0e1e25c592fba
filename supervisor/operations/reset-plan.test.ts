import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { createInMemoryState } from "../../state/open.ts";
import { getRecordedInventory } from "../../test/machines/machines.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { DATA_DISK_MOUNTINFO, VOLUMES_ON_DISK, formatNodeDocument } from "../../test/support/local-volumes.ts";
import { type ResetInspectionDependencies, inspectAndPlanReset } from "./reset-plan.ts";

async function planVolumes({ isOnDisk = false, isWiping = false, isEncrypted = false, isMounted = true }) {
  const [host, state] = [fakeHost(), createInMemoryState()];
  recordBaseline(state, formatNodeDocument(isOnDisk ? VOLUMES_ON_DISK : { volumes: VOLUMES_ON_DISK.volumes }));
  host.put("/proc/self/mountinfo", isMounted ? DATA_DISK_MOUNTINFO : "");
  host.put("/srv/data/volumes/pvc-1_shop_db/rows", "1");
  const encryption = (isEncrypted ? { unlockedBy: "tpm" } : undefined) as ResetInspectionDependencies["encryption"];
  const readInventory = async () => ok(getRecordedInventory("blank-pair"));
  const planned = await inspectAndPlanReset({ host, state, readInventory, encryption }, { kind: "last" }, isWiping);
  if (!planned.ok) throw new Error(planned.error.message);
  return (["erased", "kept"] as const).flatMap((section) =>
    planned.value.plan[section].filter((line) => line.includes("volume claim")).map((line) => [section, line]),
  );
}

test.each([
  ["kept", {}],
  ["kept", { isWiping: true }],
  ["erased", { isEncrypted: true }],
  ["kept", { isOnDisk: true }],
  ["kept", { isOnDisk: true, isEncrypted: true }],
  ["erased", { isOnDisk: true, isWiping: true }],
])("a claim's data is %s with %j", async (section, options) => {
  expect(await planVolumes(options)).toEqual([[section, expect.stringContaining("volume claim shop/db")]]);
});

test("a plan that wipes an unmounted disk admits that it cannot name the claims", async () => {
  expect(await planVolumes({ isOnDisk: true, isWiping: true, isMounted: false })).toEqual([
    ["erased", expect.stringMatching(/all volume claims .* cannot be named: .* not mounted/)],
  ]);
});
