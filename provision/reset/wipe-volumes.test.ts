import { expect, test } from "bun:test";
import { type FakeProgram, fakeHost } from "../../test/support/fake-host.ts";
import { wipeVolumes } from "./wipe-volumes.ts";

const ERASED = ["/srv/v/pvc-1_shop_db/rows", "/srv/v/.corium-stage/pvc-1_shop_db/rows"];
const OTHER = "/srv/v/notes/rows";

async function wipe(fstrim: FakeProgram, mounts = "") {
  const files = Object.fromEntries([...ERASED, OTHER].map((path) => [path, "1"]));
  const host = fakeHost({ files: { ...files, "/proc/self/mounts": mounts }, programs: { fstrim, sync: () => "" } });
  const warnings: string[] = [];
  const result = await wipeVolumes(host, "/srv/v", (message) => void warnings.push(message));
  const programs = host.calls.filter((call) => call.startsWith("exec "));
  return { isOk: result.ok, warnings, programs, left: Object.keys(files).filter((path) => host.text(path)) };
}

test("deletes only the volumes, and discards their blocks once the deletion is on disk", async () => {
  const programs = ["exec sync --file-system /var", "exec fstrim --verbose /var"];
  expect(await wipe(() => "")).toEqual({ isOk: true, warnings: [], programs, left: [OTHER] });
});

test("warns if the disk cannot discard", async () => {
  const wiped = await wipe(() => ({ exitCode: 1, stderr: "fstrim: /var: the discard operation is not supported" }));
  expect(wiped).toMatchObject({ isOk: true, warnings: [expect.stringContaining("can still be read")] });
});

test("deletes nothing through a mount", async () => {
  const wiped = await wipe(() => "", "nas:/x /srv/v/pvc-1_shop_db/nas nfs rw 0 0\n");
  expect(wiped).toMatchObject({ isOk: false, left: [...ERASED, OTHER] });
});
