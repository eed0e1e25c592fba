/** Fakes the programs that copy and compare files and the raw content of devices. */
import { basename } from "node:path";
import type { ExecRequest } from "../../../lib/core/ports.ts";
import type { FakeHost, FakeProgram } from "../fake-host.ts";
import type { SimulatedBlockLayer } from "./block-layer.ts";
import { failWith, flushAtExit, optionOf } from "./command.ts";
import { TORN_WRITE } from "./device.ts";
import { findMountedPath, fromLatin1, showMountPoint, toLatin1, writeMountedFile } from "./mounts.ts";

export function createCopyTools(machine: SimulatedBlockLayer): Record<string, FakeProgram> {
  /** Reads a range of a device, a file or standard input (`-`), as pairs of offset and content. */
  function read({ stdin }: ExecRequest, fake: FakeHost, path = "-", start = 0, length = Infinity) {
    const bytes = path === "-" ? (stdin as Uint8Array | string | undefined) : fake.node(path)?.content;
    const extents =
      machine.find(path)?.extents() ?? (bytes === undefined ? undefined : [[0, toLatin1(bytes)] as const]);
    return extents
      ?.filter(([at, content]) => at < start + length && at + content.length > start)
      .map(
        ([at, content]) =>
          [Math.max(at - start, 0), content.slice(Math.max(start - at, 0), start + length - at)] as const,
      );
  }

  /** Writes or deletes a file without syncing it. */
  function write(fake: FakeHost, path: string, bytes: Uint8Array | undefined): string {
    const found = findMountedPath(machine, path);
    if (found !== undefined) writeMountedFile(found, bytes ? { content: toLatin1(bytes) } : null, "page cache");
    if (bytes === undefined) fake.drop(path);
    else fake.put(path, bytes);
    return "";
  }

  const dd: FakeProgram = (request, fake) => {
    const operand = (name: string) => optionOf(request.argv, name);
    const to = operand("of");
    // This is the check that a disk is readable, which simulated disks always are.
    if (to === "/dev/null") return "";
    const extents = read(request, fake, operand("if"), 0, Number(operand("bs")) * Number(operand("count")) || Infinity);
    if (extents === undefined) return failWith(`dd: failed to open '${operand("if")}'`);
    const content = extents[0]?.[0] === 0 ? extents[0][1] : "";
    if (to === undefined) return content;
    const file = findMountedPath(machine, to);
    if (file !== undefined) {
      // Only a write in place is atomic, and only its fsync is trusted to flush the disk.
      if (!operand("conv")?.includes("notrunc")) return write(fake, to, fromLatin1(content));
      if (fake.node(to) === undefined) writeMountedFile(file, { content }, "disk");
      else if (fake.isTearing) return "";
      else file.device.write(file.device.fileArea(file.inside), { value: { content } });
      fake.put(to, fromLatin1(content));
      return flushAtExit(machine, file.device, fake);
    }
    const device = machine.find(to);
    if (device === undefined) return failWith(`dd: failed to open '${to}'`);
    for (const [at, value] of extents) {
      const area = `raw+${at + Number(operand("seek") ?? 0)}`;
      const isMbr = device.type === "disk";
      // The start of a long write has reached the disk by the time that power fails.
      if (fake.isTearing && !isMbr) device.put(area, TORN_WRITE);
      device.write(area, isMbr && !machine.tearsMbr ? { value } : { value, torn: TORN_WRITE });
    }
    return flushAtExit(machine, device, fake);
  };

  return {
    dd,
    cmp: (request, fake) => {
      const starts = optionOf(request.argv, "--ignore-initial")?.split(":").map(Number);
      const length = Number(optionOf(request.argv, "--bytes") ?? Infinity);
      const [a, b] = request.argv.slice(-2).map((path, at) => read(request, fake, path, starts?.[at], length));
      return { exitCode: a === undefined || b === undefined ? 2 : Number(!Bun.deepEquals(a, b)) };
    },
    diff: ({ argv }, fake) => {
      const excluded = argv.flatMap((word) => optionOf([word], "--exclude") ?? []).map((each) => new Bun.Glob(each));
      const isCompared = (path: string) => !path.split("/").some((name) => excluded.some((glob) => glob.match(name)));
      const list = (root = "") =>
        fake.paths(`${root}/`).flatMap((path) => (isCompared(path) ? [path.slice(root.length), fake.text(path)] : []));
      return { exitCode: Number(!Bun.deepEquals(list(argv.at(-2)), list(argv.at(-1)))) };
    },
    cp: ({ argv }, fake) => {
      const pairs =
        argv[1] === "-t" ? argv.slice(3).map((from) => [from, `${argv[2]}/${basename(from)}`]) : [argv.slice(-2)];
      const isRecursive = argv.some((word) => ["-a", "-T", "--recursive"].includes(word));
      for (const [from = "", to = ""] of pairs) {
        const isFile = fake.node(from)?.kind === "file";
        if (!isFile && !isRecursive) return failWith(`cp: cannot stat '${from}': No such file or directory`);
        for (const path of isFile ? [from] : fake.paths(`${from}/`))
          write(fake, to + path.slice(from.length), fake.node(path)?.content);
      }
      return "";
    },
    mv: ({ argv }, fake) => {
      const [a, b] = argv.slice(-2).map((path) => findMountedPath(machine, path));
      if (!a || !b || argv[1] !== "--exchange") throw new Error(`the fake does not support ${argv.join(" ")}`);
      a.device.exchangeDirectories(a.inside, b.inside, a.point);
      return showMountPoint(machine, a.point, fake);
    },
    rm: ({ argv }, fake) => {
      for (const path of fake.paths(`${argv.at(-1)}/`)) write(fake, path, undefined);
      return "";
    },
  };
}
