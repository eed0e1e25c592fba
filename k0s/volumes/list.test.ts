import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { DATA_DISK_MOUNTINFO, VOLUMES_ON_DISK, buildNodeDocument } from "../../test/support/local-volumes.ts";
import { listLocalVolumes } from "./list.ts";

test("lists only the directories that the provisioner creates", async () => {
  const host = fakeHost();
  for (const name of ["pvc-1_shop_db.0/f", ".pvc-2_shop_db/f", "lost+found/f", "my_own_files/f", "pvc-3_a_file"])
    host.put(`/var/lib/volumes/${name}`, "");
  await host.files.symlink("/var/lib", "/var/lib/volumes/pvc-4_a_link");
  expect(await listLocalVolumes(host, buildNodeDocument({ volumes: {} }))).toEqual({
    ok: true,
    value: [{ volume: "pvc-1", namespace: "shop", claim: "db.0", path: "/var/lib/volumes/pvc-1_shop_db.0" }],
  });
});

test("reports that there are no volumes only if their disk is known to be mounted", async () => {
  const host = fakeHost();
  const list = () => listLocalVolumes(host, buildNodeDocument(VOLUMES_ON_DISK));
  await host.files.remove("/proc/self/mountinfo");
  expect(await list()).toMatchObject({ error: { code: "mounts" } });
  host.put("/proc/self/mountinfo", "");
  expect(await list()).toMatchObject({ error: { code: "not-mounted" } });
  host.put("/proc/self/mountinfo", DATA_DISK_MOUNTINFO);
  expect(await list()).toEqual({ ok: true, value: [] });
});
