import { expect, test } from "bun:test";
import { nodePaths } from "../../lib/core/paths.ts";
import { formatTemporaryFileName, parseTemporaryFilePid } from "../../lib/core/temporary.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { removeStaleTemporaryFiles } from "./temporary-files.ts";

const paths = nodePaths();
const tempName = (name = "config.yaml", pid = 77): string => formatTemporaryFileName(name, pid, 3);

test("reads the writer's PID from a temporary file name, and none from other names", () => {
  expect(parseTemporaryFilePid(tempName())).toBe(77);
  for (const name of ["config.yaml", ".corium-tmp", "x.77-3.corium-tmp", ".x.corium-tmp", ".x.77-3.corium-tmp.bak"]) {
    expect(parseTemporaryFilePid(name)).toBeUndefined();
  }
});

test("removes the temporary files of a killed process and leaves other files alone", async () => {
  const ours = [
    `/etc/${tempName("hostname")}`,
    `/etc/corium/${tempName()}`,
    `/etc/systemd/system/k0scontroller.service.d/${tempName("x.conf")}`,
    `/run/corium/${tempName("bootstrap.json")}`,
    `/var/lib/corium/etc/corium/${tempName()}`,
    `/var/lib/corium/luks/${tempName("vault.key")}`,
    `/var/lib/corium/${tempName("bootstrapped")}`,
  ];
  const others = [
    "/etc/corium/config.yaml",
    "/etc/corium/config.yaml.77-3.corium-tmp",
    `/run/corium/medium/${tempName("on-the-stick")}`,
    `/srv/data/${tempName("of-somebody")}`,
    `/var/lib/corium/${tempName("bootstrapped")}.bak`,
  ];
  const files = Object.fromEntries([...ours, ...others].map((path) => [path, "half"]));
  const host = fakeHost({ files });
  expect([...(await removeStaleTemporaryFiles({ host, paths, isNode: true }))].toSorted()).toEqual(ours.toSorted());
  expect(host.paths()).toEqual(others.toSorted());
});

test("keeps a temporary file whose writer is running, unless it is older than any write could take", async () => {
  const path = `/var/lib/corium/${tempName()}`;
  const host = fakeHost({ files: { [path]: "half", "/proc/77/comm": "corium" } });
  expect(await removeStaleTemporaryFiles({ host, paths, isNode: true })).toEqual([]);
  host.setNow(host.clock.nowMs() + 3_600_000);
  expect(await removeStaleTemporaryFiles({ host, paths, isNode: true })).toEqual([path]);
});

test("does not touch /etc when not running on a node", async () => {
  const path = `/etc/corium/${tempName()}`;
  const host = fakeHost({ files: { [path]: "half" } });
  expect(await removeStaleTemporaryFiles({ host, paths: nodePaths("/tmp/state", "/tmp/run"), isNode: false })).toEqual(
    [],
  );
  expect(host.text(path)).toBe("half");
});
