/** Tests the UEFI boot entries after one disk of the system mirror has been replaced. */
import { expect, test } from "bun:test";
import { createInitialBootEnv, encodeBootEnv } from "../../boot/bootenv.ts";
import { derivePartitionUuids, deriveSecondDiskId } from "../../boot/uuids.ts";
import { ok } from "../../lib/core/result.ts";
import { createInMemoryState } from "../../state/open.ts";
import { MIRROR_INSTALLATION_ID as installation } from "../../test/support/fake-disks/system-disks.ts";
import { addFakeFirmware, type FakeFirmware, formatFakeBootEntry } from "../../test/support/fake-firmware.ts";
import { fakeMirror } from "../../test/support/fake-mirror.ts";
import { type DiskReplaceDependencies, startDiskReplacement } from "./disk-replace.ts";

const NEW_DISK_ID = "fedcba9876543210fedcba9876543210";
const espOf = (diskId: string): string => derivePartitionUuids(diskId).esp;

/** Runs the last step of a replacement whose new disk is in sync. The firmware still has the old disk's entry. */
async function finishReplacement(fault?: FakeFirmware["fault"]) {
  const { host, disks, show } = fakeMirror(new TextDecoder().decode(encodeBootEnv(createInitialBootEnv(installation))));
  disks[1].replace("vdc", NEW_DISK_ID);
  disks[1].state = "in_sync";
  show();
  const firmware = addFakeFirmware(host, (path) => espOf(path === "/dev/vdc" ? NEW_DISK_ID : installation));
  firmware.entries.set("0001", formatFakeBootEntry("Corium", espOf(installation)));
  firmware.entries.set("0002", formatFakeBootEntry("Corium", espOf(deriveSecondDiskId(installation))));
  Object.assign(firmware, { order: ["0001", "0002", "0000"], fault });
  const state = createInMemoryState();
  const ports: DiskReplaceDependencies = {
    host,
    state,
    version: "0.1.0",
    parse: () => ({}),
    inventory: async () => ok({ disks: [], arrays: [], unknown: [] }),
    identities: async () => new Map(),
    mirrored: installation,
    emit: (line) => expect.unreachable(line),
  };
  const device = { path: "/dev/vdc", identity: { serial: "new", sizeBytes: 1 } };
  const started = startDiskReplacement(
    ports,
    { array: "system", old: "old", new: "new", isWipeAllowed: false },
    {
      findings: [],
      steps: [{ kind: "mirror:rebuild", id: "mirror:rebuild", title: "", device, installation }],
      replaced: {
        array: "system",
        device: "",
        old: { serial: "old", sizeBytes: 0 },
        new: device.identity,
        newLinks: [],
      },
    },
    { kind: "console" },
  );
  if (started.kind === "begun") await started.ended;
  expect(state.operations.list()).toMatchObject([{ phase: "succeeded" }]);
  return { firmware, event: state.events.last(10).find(({ kind }) => kind === "disk-replaced") };
}

test("the new disk takes the old disk's place in the UEFI boot order", async () => {
  const { firmware, event } = await finishReplacement();
  expect(firmware.listTargets()).toEqual([espOf(installation), espOf(NEW_DISK_ID), "PXE"]);
  expect(event?.severity).toBe("info");
});

test("the replacement succeeds with a warning if the firmware refuses the entry", async () => {
  const { event } = await finishReplacement("full");
  expect(event?.severity).toBe("warning");
  expect(event?.message).toMatch(/but failed to put \/dev\/vda and \/dev\/vdc first in the UEFI .* firmware setup$/);
});
