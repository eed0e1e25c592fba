import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { needsSystemdReload } from "./reload.ts";

test.each([
  ["a new unit", false, "system/srv.mount"],
  ["a drop-in for a k0s that is not installed", false, "system/k0scontroller.service.d/50-a.conf"],
  ["a file that is no unit", false, "network/wg0.netdev"],
  ["a drop-in for an installed k0s", true, "system/k0sworker.service.d/50-a.conf"],
  ["a drop-in for a unit of the image", true, "system/corium-pods.service.d/50-a.conf"],
  ["a loaded unit whose file was removed", true, "system/old.mount"],
])("%s needs a reload: %p", async (_name, expected, name) => {
  const host = fakeHost({
    files: { "/etc/systemd/system/k0sworker.service": "", "/usr/lib/systemd/system/corium-pods.service": "" },
    units: { "old.mount": {} },
  });
  expect(await needsSystemdReload(host, [{ path: `/etc/systemd/${name}` }])).toBe(expected);
});
