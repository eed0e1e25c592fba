/**
 * Provides a loop device that logs every write (test/qemu/harness/write-log.ts) without a virtual machine. It is backed
 * by a file that qemu-storage-daemon exports through FUSE, which passes on writes, flushes and discards one by one.
 */
import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { LoopDevice } from "./loop-device.ts";
import { runOrThrow } from "./loop-device.ts";

export const writeLogSkipReason = (): string | undefined => {
  if (Bun.which("qemu-storage-daemon") === null) return "needs qemu-storage-daemon";
  return existsSync("/dev/fuse") ? undefined : "needs /dev/fuse";
};

export interface LoggedLoopDevice extends LoopDevice {
  /** The path of the write log, which is complete once the device is detached. */
  readonly log: string;
  drop(): void;
}

export async function attachLoggedLoopDevice(sizeMib: number): Promise<LoggedLoopDevice> {
  const directory = mkdtempSync(join(tmpdir(), "corium-logged-"));
  const [file, log, exported] = ["disk.raw", "writes.log", "shown"].map((name) => join(directory, name));
  if (file === undefined || log === undefined || exported === undefined) throw new Error("no folder");
  for (const path of [file, log, exported]) writeFileSync(path, "");
  truncateSync(file, sizeMib * 1024 * 1024);
  const nodes = [
    `driver=file,filename=${file},node-name=disk,discard=unmap`,
    `driver=file,filename=${log},node-name=log`,
    "driver=blklogwrites,node-name=logged,file=disk,log=log,log-sector-size=512,discard=unmap",
  ];
  const daemon = spawn(
    "qemu-storage-daemon",
    [
      ...nodes.flatMap((node) => ["--blockdev", node]),
      "--export",
      `type=fuse,id=shown,node-name=logged,mountpoint=${exported},writable=on,allow-other=off`,
    ],
    { stdio: "ignore" },
  );
  const ended = new Promise((resolve) => daemon.once("exit", resolve));
  // Until the FUSE export is mounted, the path is the empty file beneath it.
  for (let tries = 0; statSync(exported).size === 0; tries += 1) {
    if (tries > 300 || daemon.exitCode !== null) throw new Error("qemu-storage-daemon shows no file");
    await Bun.sleep(100);
  }
  const path = runOrThrow("losetup", "--find", "--show", "--partscan", exported);
  return {
    path,
    file,
    log,
    digest: () => "",
    detach: () => {
      spawnSync("losetup", ["-d", path]);
      daemon.kill("SIGTERM");
    },
    drop: () => {
      void ended.then(() => rmSync(directory, { recursive: true, force: true }));
    },
  };
}
