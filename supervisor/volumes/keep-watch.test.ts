import { expect, test } from "bun:test";
import { formatVolumeList } from "../../cctl/output/volume-backup.ts";
import { queryOwnKeptVolumes } from "../../k0s/volumes/keep/node-annotation.ts";
import { createInMemoryState } from "../../state/open.ts";
import { serveAddonVolumes } from "../../test/support/fake-addon-volumes.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createKeptVolumeWatcher } from "./keep-watch.ts";

test("reports a volume that a late upgrade has dropped once, and tells its node until it is deleted", async () => {
  const [host, state] = [fakeHost(), createInMemoryState()];
  const { cluster } = serveAddonVolumes(host);
  const ports = { host, state, emit: () => {}, memoryPath: "/run/corium/kept-volumes.json" };
  const { round } = createKeptVolumeWatcher({ ...ports, isNeeded: () => true });
  await round();
  cluster.runHelm();
  cluster.deleteClaims();
  await round().then(round);
  expect(state.events.last()).toMatchObject([
    { kind: "volume-kept", message: expect.stringContaining("shop/uploads") },
  ]);
  const kept = await queryOwnKeptVolumes(host, "w1");
  const volumes = [{ name: "shop/uploads", path: "/var/lib/volumes/pvc-1_shop_uploads" }];
  expect(formatVolumeList({ volumes, kept, isRunning: false }, 0)).toMatch(
    /shop\/uploads \(kept\)[^]*to use it again.*to delete it/,
  );
  cluster.volumes = [];
  await round();
  expect(await queryOwnKeptVolumes(host, "w1")).toEqual([]);
});
