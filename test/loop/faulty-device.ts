/** Provides a loop device with unreadable sectors. The errors come from the kernel, as they do for a failing disk. */
import { spawn } from "node:child_process";
import { mkdtempSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { LoopDevice } from "./loop-device.ts";
import { attachFileAsLoopDevice, loopTestSkipReason } from "./loop-device.ts";

const daemon = "qemu-storage-daemon";

/** Returns the reason why these tests cannot run on this machine, or undefined if they can. */
export function faultyDeviceSkipReason(...tools: readonly string[]): string | undefined {
  const reason = loopTestSkipReason(daemon, ...tools);
  if (reason !== undefined) return reason;
  try {
    statSync("/dev/fuse");
    return undefined;
  } catch {
    return "no /dev/fuse";
  }
}

/**
 * Attaches `file` as a disk on which reads of the given 512-byte sectors fail. Writes still work, so a test can show
 * what would be lost.
 */
export async function attachFaultyLoopDevice(file: string, sectors: readonly number[]): Promise<LoopDevice> {
  const mountpoint = join(mkdtempSync(join(tmpdir(), "corium-faulty-")), "disk");
  writeFileSync(mountpoint, "");
  const faults = sectors.map((sector) => ({ event: "none", iotype: "read", errno: 5, sector, once: false }));
  const child = spawn(
    daemon,
    [
      "--blockdev",
      JSON.stringify({ driver: "file", "node-name": "file", filename: file }),
      "--blockdev",
      JSON.stringify({ driver: "blkdebug", "node-name": "faulty", image: "file", "inject-error": faults }),
      "--export",
      JSON.stringify({ type: "fuse", id: "disk", "node-name": "faulty", mountpoint, writable: true }),
    ],
    { stdio: ["ignore", "ignore", "pipe"] },
  );
  const stderr: string[] = [];
  child.stderr.on("data", (chunk: Buffer) => stderr.push(chunk.toString()));
  while (statSync(mountpoint).size === 0) {
    if (child.exitCode !== null) throw new Error(`${daemon}: ${stderr.join("")}`);
    await Bun.sleep(20);
  }
  const device = attachFileAsLoopDevice(mountpoint);
  return {
    ...device,
    detach() {
      // Killing the daemon also removes its FUSE mount. The file below it is no longer used.
      Bun.spawnSync(["losetup", "-d", device.path]);
      child.kill();
    },
  };
}
