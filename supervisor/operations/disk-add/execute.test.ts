/**
 * Tests adding encrypted volumes to a node in service. Plain disks and arrays are covered in
 * test/crash/disk-add.test.ts.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { fail } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { sha256Of } from "../../../lib/core/sha256.ts";
import { fakeHost, MachineDied } from "../../../test/support/fake-host.ts";
import {
  addStorageAndWait,
  DOCUMENT_WITHOUT_STORAGE,
  createDiskAddTestNode,
} from "../../../test/support/disk-add-node.ts";
import { FakeDataVolume } from "../../../test/support/fake-cryptsetup/data-volume.ts";
import { resumeDiskAddition } from "./execute.ts";

setDefaultTimeout(120_000);

const SOURCE = "/etc/corium/secrets/vault";
const KEY = "/var/lib/corium/luks/vault.key";
const PASSPHRASE = "correct horse battery staple";
const DOCUMENT_WITH_VOLUME = `${DOCUMENT_WITHOUT_STORAGE}luks:
  - { name: vault, device: { serial: A }, unlock: passphrase, passphraseFrom: { file: ${SOURCE} }, mountPoint: /srv/vault }
`;

function setUp({ hasSource = true, canMount = true } = {}) {
  const luks = new FakeDataVolume();
  const header = () => luks.describe();
  const host = fakeHost({
    files: { "/dev/vdb": "", ...(hasSource ? { [SOURCE]: `${PASSPHRASE}\n` } : {}) },
    programs: luks.programs,
    units: {
      "systemd-cryptsetup@corium\\x2dluks\\x2dvault.service": {
        onStart: (fake) => luks.openByCrypttab("corium-luks-vault", fake),
        onStop: () => luks.machine.mappings.clear(),
      },
      "srv-vault.mount": {
        onStart: () => (canMount ? luks.mount("corium-luks-vault", "/srv/vault") : fail("systemd", "wrong fs type")),
      },
    },
  });
  const reboot = (): void => {
    luks.machine.restart();
    host.boot();
    if (header() !== undefined) host.put(`/dev/disk/by-uuid/${header()?.uuid}`, "", { kind: "block" });
    for (const unit of host.unitTable.values()) unit.activeState = "inactive";
  };
  const node = createDiskAddTestNode({ host, inventory: async () => ok(luks.inventory()) });
  return { luks, header, host, node, state: node.state, reboot };
}

test("creates, opens, mounts and records a volume despite a power loss at any point", async () => {
  const reference = setUp();
  expect(await addStorageAndWait(reference.node, DOCUMENT_WITH_VOLUME)).toBeUndefined();
  expect(reference.host.calls.length).toBeGreaterThan(50);
  for (let call = 1; call <= reference.host.calls.length; call += 1) {
    const { luks, header, host, node, state, reboot } = setUp();
    host.dieAt(call, "after");
    await expect(addStorageAndWait(node, DOCUMENT_WITH_VOLUME)).rejects.toBeInstanceOf(MachineDied);
    const hadStarted = state.meta.get("disk-add") !== undefined;
    const wasMounted = luks.machine.mounts[0] !== undefined;
    reboot();
    await resumeDiskAddition(node);
    if (!hadStarted) expect(await addStorageAndWait(node, DOCUMENT_WITH_VOLUME)).toBeUndefined();
    expect(state.operations.list()[0], `call ${call}`).toMatchObject({ kind: "disk-add", phase: "succeeded" });
    expect(state.owned.list()).toMatchObject([{ uuid: header()?.uuid, filesystemUuid: header()?.inside?.uuid }]);
    expect(state.baseline.get()?.rendered["/etc/crypttab"]).toBe(sha256Of(host.text("/etc/crypttab") ?? ""));
    expect(host.text(KEY)).toBe(PASSPHRASE);
    if (wasMounted) expect(host.calls.filter((each) => each.includes("mkfs"))).toHaveLength(1);
    expect(JSON.stringify([host.calls, state.operations.list(), state.events.last()])).not.toContain(PASSPHRASE);
  }
});

test("writes to no disk if the passphrase is unavailable", async () => {
  const { header, node } = setUp({ hasSource: false });
  expect(await addStorageAndWait(node, DOCUMENT_WITH_VOLUME)).toContain(
    "failed to fetch the secret for luks[vault].passphraseFrom",
  );
  expect(header()).toBeUndefined();
});

test("closes a volume that cannot be mounted and removes its crypttab line and key", async () => {
  const { luks, host, node, state } = setUp({ canMount: false });
  expect(await addStorageAndWait(node, DOCUMENT_WITH_VOLUME)).toContain("failed to start srv-vault.mount");
  expect(state.operations.list()).toMatchObject([{ phase: "rolled-back" }]);
  expect([luks.open.size, host.text(KEY), host.paths("/var/lib/corium/etc")]).toEqual([0, undefined, []]);
});

test("adds no storage if the mounts cannot be listed", async () => {
  const { host, node, state } = setUp();
  host.programs.set("findmnt", () => ({ exitCode: 1, stderr: "Input/output error\n" }));
  const outcome = await addStorageAndWait(node, DOCUMENT_WITH_VOLUME).catch(String);
  expect([JSON.stringify(outcome), state.journal.intents()]).toEqual([
    expect.stringContaining("failed to list the mounted"),
    [],
  ]);
});
