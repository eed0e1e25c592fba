/** A fake node with a /var of 100 GiB whose free space a test can change. */
import { parseDocument } from "../../config/load.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { GrpcClient, Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { createInMemoryState } from "../../state/open.ts";
import { RESERVE_PATH } from "../../supervisor/space/model.ts";
import { withPausedBackups } from "../../supervisor/space/layout.ts";
import { createSpaceService } from "../../supervisor/space/service.ts";
import { createSpaceWatcher } from "../../supervisor/space/watch.ts";
import { fakeHost } from "./fake-host.ts";

export const GIB = 1024 ** 3;

const MOUNTS = `20 1 253:0 / / ro - squashfs /dev/dm-0 ro
21 20 8:8 ROOT /var rw,noatime shared:2 - ext4 /dev/sda8 rw
22 20 8:8 /corium/srv /srv rw,noatime shared:3 - ext4 /dev/sda8 rw
23 22 0:60 / /srv/mixed/nfs rw - nfs4 192.0.2.1:/ rw
`;

const stoppedContainerd: GrpcClient = async () => fail("refused", "connection refused");

export function createSpaceTestNode({ text = "role: single\n", varRoot = "/", containerd = stoppedContainerd } = {}) {
  const disk = { sizeBytes: 100 * GIB, availableBytes: 50 * GIB, inodes: 10_000, freeInodes: 5000 };
  const fake = fakeHost({
    files: {
      "/proc/self/mountinfo": MOUNTS.replace("ROOT", varRoot),
      "/var/lib/k0s/pki/ca.crt": "",
      "/var/lib/k0s/db/state.db": "",
    },
    programs: {
      mount: () => "",
      find: () => "",
      du: ({ stdinText }) => stdinText.replaceAll(/\/[^\0]*/g, "4096\t$&"),
      // The file holds its size as text, to save memory.
      fallocate({ argv }, machine) {
        machine.put(RESERVE_PATH, argv[2] ?? "");
        return "";
      },
    },
  });
  const stat: Host["files"]["stat"] = async (path, options) => {
    const found = await fake.files.stat(path, options);
    if (!found.ok || found.value === null) return found;
    return ok({ ...found.value, uid: 601, ...(path === RESERVE_PATH && { sizeBytes: Number(fake.text(path)) }) });
  };
  const large: Host["large"] = {
    ...fake.large,
    statFilesystem: async () => ok({ ...disk }),
    freeBytes: async () => ok(disk.availableBytes),
  };
  const host: Host = { ...fake, files: { ...fake.files, stat }, large };
  const document = withPausedBackups(parseDocument(text, { nowMs: 0 }));
  if (document === undefined) throw new Error(`invalid document: ${text}`);
  const ports = { host, state: createInMemoryState(), document: () => document };
  return {
    ...ports,
    fake,
    disk,
    space: createSpaceService({ ...ports, containerd, onFreed: () => undefined }),
    watcher: createSpaceWatcher({ ...ports, memoryPath: "/run/corium/space.json", emit: () => undefined }),
    callsOf: (program: string): readonly string[] => fake.calls.filter((call) => call.startsWith(`exec ${program} `)),
  };
}
