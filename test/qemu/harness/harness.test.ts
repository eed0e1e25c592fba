import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { Socket } from "node:net";
import { join } from "node:path";
import { testNeeding } from "../../runner/needs.ts";
import { buildQemuArgv, type QemuHostPathsAndAccel } from "../../../sandbox/qemu/argv.ts";
import {
  createRawImage,
  makeFilesystem,
  makeForeignArray,
  runHostTool,
  hashDiskImage,
  writeImageBytes,
} from "./disk.ts";
import { createTestCa, startTestHttpServer } from "./http.ts";
import { EmulatorFaultError, launchQemu, retryOnEmulatorFault } from "../../../sandbox/qemu/qemu.ts";
import { attachSerial, stripTerminalEscapes } from "../../../sandbox/qemu/serial.ts";

const directory = mkdtempSync(join(tmpdir(), "corium-harness-"));
afterAll(() => {
  rmSync(directory, { recursive: true });
});
const createDisk = (name: string, sizeMiB = 16): string => createRawImage(join(directory, name), sizeMiB);

const resources: QemuHostPathsAndAccel = {
  accel: "tcg",
  directory: "/tmp/x",
  consoleLog: "/tmp/x/log",
  diskPaths: ["/tmp/a,b.raw", "/tmp/c.raw"],
  ports: new Map([[7443, 40_001]]),
};

test("reports an emulator fault once, even across chunks, and ignores a genuine kernel panic", () => {
  const countFaults = (...chunks: readonly string[]): number => {
    let times = 0;
    const socket = new Socket();
    attachSerial(socket, "t", () => (times += 1));
    for (const chunk of chunks) socket.emit("data", Buffer.from(chunk));
    socket.destroy();
    return times;
  };
  expect(
    countFaults("[    1.73] Oops: int3: 00", "00 [#1] PREEMPT\nKernel panic - not syncing: Fatal", "exception"),
  ).toBe(1);
  expect(countFaults("[    1.73] Oops: general protection fault", "\nKernel panic - not syncing: Fatal")).toBe(0);
  const dump = (flags: string): readonly string[] => [
    "double fault: 0000\nRSP: 0018:ffffd0bd0097bb10 EFL",
    `AGS: ${flags}\n`,
  ];
  expect(countFaults(...dump("79f39242"))).toBe(1);
  expect(countFaults(...dump("00010282"), ...dump("00200246"))).toBe(0);
});

describe("a QEMU crash", () => {
  const start = (name: string, script: string): Promise<unknown> =>
    launchQemu({ name, argv: ["sh", "-c", script], directory, log: join(directory, `${name}.log`), accel: "tcg" });

  test("is distinguished from QEMU rejecting its options", async () => {
    await expect(start("crashes", "kill -SEGV $$")).rejects.toBeInstanceOf(EmulatorFaultError);
    await expect(start("refuses", "echo no such option >&2; exit 1")).rejects.toThrow(
      /failed to start: .*no such option/s,
    );
  });

  test("is retried on up to three VMs in total, while other failures are not retried", async () => {
    const work = async (...outcomes: readonly string[]): Promise<readonly [string, number]> => {
      let machines = 0;
      const again: string[] = [];
      const attempt = async (): Promise<string> => outcomes[machines++] ?? "none left";
      const last = await retryOnEmulatorFault(attempt, {
        isBroken: (outcome) => outcome === "broken",
        again: (outcome) => void again.push(outcome),
      });
      expect(again).toEqual(outcomes.slice(0, machines - 1));
      return [last, machines];
    };
    expect(await work("broken", "done")).toEqual(["done", 2]);
    expect(await work("failed", "done")).toEqual(["failed", 1]);
    expect(await work("broken", "broken", "broken", "done")).toEqual(["broken", 3]);
  });
});

describe("the command line of QEMU", () => {
  const argv = buildQemuArgv(
    {
      name: "t",
      disks: [
        { serial: "A", isPullable: true, bootIndex: 0 },
        { serial: "B", bus: "scsi", sectorBytes: 4096, writeLog: "/tmp/w.log" },
      ],
      pxe: { file: "http://10.0.2.2:80/boot.ipxe" },
    },
    resources,
  ).join(" ");
  test("a comma in a path does not end the option", () => expect(argv).toContain("filename=/tmp/a,,b.raw"));
  test("a pullable disk sits behind a root port", () => expect(argv).toContain("bus=port0"));
  test("a logged disk writes through its log", () => {
    expect(argv).toContain("driver=blklogwrites,node-name=log1,file=img1");
    expect(argv).toContain("scsi-hd,id=disk1,drive=log1,serial=B,logical_block_size=4096");
  });
  test("disks that share a write log are consecutive slices of one image", () => {
    const disks = [
      { serial: "A", sizeMiB: 3 },
      { serial: "B", sizeMiB: 2 },
    ];
    const sliced = buildQemuArgv(
      { name: "t", disks, sharedLog: { path: "/tmp/all.raw", log: "/tmp/w.log" } },
      resources,
    );
    const nodes = sliced.filter((word) => word.includes("file=shared,"));
    expect(nodes).toEqual([
      "driver=raw,node-name=img0,file=shared,offset=0,size=3145728,discard=unmap",
      "driver=raw,node-name=img1,file=shared,offset=3145728,size=2097152,discard=unmap",
    ]);
    expect(sliced.filter((word) => word.includes("share-rw=on"))).toHaveLength(2);
  });
  test("ports are forwarded on the loopback only", () => expect(argv).toContain("hostfwd=tcp:127.0.0.1:40001-:7443"));
});

test("gives no disk a boot index with direct kernel boot, because the kernel takes index 0", () => {
  const disks = [{ serial: "A", bootIndex: 0 }];
  const direct = buildQemuArgv({ name: "t", disks, kernel: { path: "/k", append: "" } }, resources).join(" ");
  expect(direct).not.toContain("bootindex");
  expect(buildQemuArgv({ name: "t", disks }, resources).join(" ")).toContain(
    "serial=A,logical_block_size=512,physical_block_size=512,bootindex=0",
  );
});

test("strips terminal escapes, even when split across chunks", () => {
  const first = stripTerminalEscapes("a\u001b[2J\u001b[1;1Hb\r\nc\u001b[3");
  expect(first).toEqual({ text: "ab\nc", rest: "\u001b[3" });
  expect(stripTerminalEscapes(`${first.rest}1md`).text).toBe("d");
});

test("one changed byte changes a disk's hash", () => {
  const disk = createDisk("hash");
  const before = hashDiskImage(disk);
  expect(hashDiskImage(disk)).toBe(before);
  writeImageBytes(disk, 12_345_678, new Uint8Array([1]));
  expect(hashDiskImage(disk)).not.toBe(before);
});

testNeeding(["mdadm"], "mdadm recognizes the generated superblocks as an array", async () => {
  for (const level of [0, 1, 5]) {
    const members = ["m0", "m1", "m2"].map((name) => createDisk(`${level}-${name}`));
    makeForeignArray(members, { name: "data", level, sizeMiB: 16 });
    for (const [role, path] of members.entries()) {
      const text = await runHostTool(["mdadm", "--examine", path]);
      expect(text).toMatch(/Checksum : \w+ - correct/);
      expect(text).toContain("Name : otherhost:data");
      expect(text).toContain(`Raid Level : raid${level}`);
      expect(text).toContain(`Device Role : Active device ${role}`);
      expect(text).toContain("Array State : AAA");
      expect(text).toMatch(/State : clean/);
    }
  }
});

testNeeding(["mkfs.ext4", "blkid"], "blkid finds a filesystem that spans the whole disk", async () => {
  const disk = createDisk("old");
  await makeFilesystem(disk, "ext4");
  expect(await runHostTool(["blkid", "-p", "-o", "export", disk])).toMatch(/LABEL=OLD-DATA[\s\S]*TYPE=ext4/);
});

test("the test server serves HTTPS with the test CA and records its requests", async () => {
  const ca = await createTestCa();
  const server = startTestHttpServer({ tls: await ca.server(), respond: () => new Response("hi") });
  try {
    const response = await fetch(`https://127.0.0.1:${server.port}/x`, { tls: { ca: ca.cert } });
    expect(await response.text()).toBe("hi");
    expect(server.requests).toEqual(["GET /x"]);
    await expect(fetch(`https://127.0.0.1:${server.port}/x`)).rejects.toThrow();
  } finally {
    server.stop();
  }
});
