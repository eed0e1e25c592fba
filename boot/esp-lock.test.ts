import { expect, test } from "bun:test";
import { ok } from "../lib/core/result.ts";
import { fakeHost } from "../test/support/fake-host.ts";
import { withEspLock } from "./esp-lock.ts";

const HOLDER = process.pid + 1;
const MOUNTS = `/dev/sda2 /run/corium/install/sda2 vfat ro 0 0
/dev/sda3 /run/corium/install/sda3 ext4 rw 0 0
/dev/sdb2 /run/corium/esp vfat ro 0 0
/dev/sdc1 /run/corium/seed vfat ro 0 0
`;

function createLockedHost() {
  const unmounted: string[] = [];
  const umount = ({ argv }: { argv: readonly string[] }) => {
    unmounted.push(argv[1] ?? "");
    return "";
  };
  const host = fakeHost({ files: { "/proc/self/mounts": MOUNTS }, programs: { umount } });
  host.put("/run/corium/esp.lock", `${host.clock.monotonicMs()} ${HOLDER}`);
  return { host, unmounted };
}

test("takes over the lock of a process that was killed, and first unmounts the ESPs that it left", async () => {
  const { host, unmounted } = createLockedHost();
  expect(await withEspLock(host, async () => ok([...unmounted]))).toEqual(
    ok(["/run/corium/esp", "/run/corium/install/sda2"]),
  );
  expect(host.node("/run/corium/esp.lock")).toBeUndefined();
});

test("leaves the lock and the mounts of a running process alone", async () => {
  const { host, unmounted } = createLockedHost();
  host.put(`/proc/${HOLDER}/stat`, "");
  expect(await withEspLock(host, async () => ok("ran"))).toMatchObject({ error: { code: "boot-environment" } });
  expect(unmounted).toEqual([]);
  expect(host.text("/run/corium/esp.lock")).toEndWith(` ${HOLDER}`);
});

test("leaves the lock alone if its holder exits normally and another process takes it", async () => {
  const { host, unmounted } = createLockedHost();
  const next = `${host.clock.monotonicMs()} ${HOLDER + 1}`;
  host.put(`/proc/${HOLDER + 1}/stat`, "");
  const stat: typeof host.files.stat = (path) => {
    host.put("/run/corium/esp.lock", next);
    return host.files.stat(path);
  };
  const result = await withEspLock({ ...host, files: { ...host.files, stat } }, async () => ok("ran"));
  expect([result.ok, unmounted, host.text("/run/corium/esp.lock")]).toEqual([false, [], next]);
});
