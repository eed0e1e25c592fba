/** Follows the recovery key of a TPM volume from an apply to the store, and from there to an unlock. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { FakeDataVolume } from "../support/fake-cryptsetup/data-volume.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";

setDefaultTimeout(120_000);

const UUID = "11111111-2222-4333-8444-555555555555";
const MAPPING = "corium-luks-vault";
const KEYS = "/home/ann/.corium/recovery-keys/";
const TPM_SLOT = { kind: "tpm2", opens: "a:7" } as const;

let site: ClusterSite;
let volume: FakeDataVolume;

/** The story's first boot creates no storage, so the volume is there from the start. */
beforeEach(async () => {
  site = createClusterSite();
  const { machine, state } = await site.boot("c1", 11);
  volume = new FakeDataVolume({ uuid: UUID, label: "corium-vault", slots: [TPM_SLOT] });
  for (const name of ["cryptsetup", "systemd-cryptenroll", "dmsetup"])
    machine.programs.set(name, volume.programs[name] ?? (() => ""));
  machine.put(`/dev/disk/by-uuid/${UUID}`, "");
  machine.put("/sys/class/tpm/tpm0/tpm_version_major", "2\n");
  volume.map(MAPPING, "/dev/vdb", machine);
  state.owned.put({ kind: "luks", name: "vault", uuid: UUID, disks: [] });
  site.write(["c1"], "", {
    c1: { document: { luks: [{ name: "vault", device: { serial: "A" }, filesystem: "none" }] } },
  });
});
afterEach(() => site.close());

const apply = (flags = "--yes") => site.apply(`--no-kubeconfig ${flags}`);
const listSavedKeys = () =>
  site.operator
    .paths(KEYS)
    .flatMap((path) =>
      path.endsWith("_vault.key") && !path.includes("/replaced/") ? (site.operator.text(path) ?? "") : [],
    );
const listKeysOfVolume = () =>
  volume.describe()?.slots.flatMap(({ kind, opens }) => (kind === "recovery" ? opens : []));

/** Leaves the volume as an older release created it. */
async function createVolumeWithoutKey(): Promise<void> {
  await apply();
  volume.format("/dev/vdb", [TPM_SLOT], UUID);
  for (const path of site.operator.paths(KEYS)) await site.operator.files.remove(path);
  // The node caches what it has read from the header.
  await site.node("c1").machine.clock.sleep(60_000);
}

test("a new machine's volume gets a key that is saved, never shown, and unlocks it when the TPM refuses", async () => {
  const { status, all } = await apply();
  expect([status, listSavedKeys().length, listKeysOfVolume()]).toEqual([0, 1, listSavedKeys()]);
  expect(all).toContain(`saved the recovery key of volume vault on c1: ${KEYS}`);
  expect(all).toContain("healthy");
  expect(all).not.toContain(listSavedKeys()[0] ?? "");
  expect((await apply()).out).toContain("no change");

  volume.unmap(MAPPING, site.node("c1").machine);
  volume.tpm = "a:new";
  expect((await site.cctl("luks unlock c1 vault")).out).toContain("volume vault is unlocked");
});

test.each(["cluster apply -f cluster.yaml --no-kubeconfig", "apply c1 -f c1.yaml"])(
  "a volume without a key degrades its node until %s adds one",
  async (line) => {
    await createVolumeWithoutKey();
    site.operator.put("c1.yaml", site.node("c1").state.baseline.get()?.document.text ?? "");
    expect((await site.cctl("status c1")).out).toMatch(/degraded[^]*recovery key vault/);
    await site.cctl(`${line} --dry-run`);
    expect([listSavedKeys(), listKeysOfVolume()]).toEqual([[], []]);
    const { status, all } = await site.cctl(`${line} --yes`);
    expect([status, listSavedKeys().length, listKeysOfVolume()]).toEqual([0, 1, listSavedKeys()]);
    expect(all + (await site.cctl("status c1")).out).not.toContain("degraded");
  },
);

test("a key that cannot be saved is not sent", async () => {
  await createVolumeWithoutKey();
  const { files } = site.operator;
  const write = files.write.bind(files);
  const failing: typeof write = async (path, ...rest) =>
    path.startsWith(KEYS) ? fail("EIO", "I/O error") : write(path, ...rest);
  Object.assign(files, { write: failing });
  expect((await apply()).err).toContain("volume vault on c1 did not get a recovery key");
  expect(listKeysOfVolume()).toEqual([]);
});

test("a TPM that refuses does not stop the apply, and the next one sends the same key", async () => {
  await createVolumeWithoutKey();
  volume.tpm = "a:new";
  expect(await apply()).toMatchObject({ status: 0, out: expect.stringContaining("c1 is degraded") });
  const saved = listSavedKeys();
  volume.tpm = "a:7";
  await apply();
  expect([saved.length, listSavedKeys(), listKeysOfVolume()]).toEqual([1, saved, saved]);
});
