/** Implements the RandomAccessFileIo port on a fake host's in-memory files. */
import { fail } from "../../lib/core/app-error.ts";
import type { RandomAccessFileIo } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import type { FakeHost } from "./fake-host-model.ts";

/** Writes are not durable. Each one counts as a host call, so a power loss can be injected there. */
export function fakeLargeFiles(
  fake: Pick<FakeHost, "node" | "exec" | "put" | "files">,
  freeBytes: () => number,
): RandomAccessFileIo {
  const contentOf = (path: string): Uint8Array => fake.node(path)?.content ?? new Uint8Array();
  const change = async (path: string, sizeBytes: number, offset = 0, bytes: Uint8Array = new Uint8Array()) => {
    if ((await fake.exec({ argv: ["pwrite", path] })).exitCode !== 0) return fail("EIO", `${path} can't be written`);
    const content = new Uint8Array(sizeBytes);
    content.set(contentOf(path).subarray(0, sizeBytes));
    content.set(bytes, offset);
    fake.put(path, content);
    return ok(undefined);
  };
  return {
    async readAt(path, offset, length) {
      const read = await fake.files.read(path);
      return read.ok ? ok(read.value.subarray(offset, offset + length)) : read;
    },
    writeAt: (path, offset, bytes) =>
      change(path, Math.max(contentOf(path).length, offset + bytes.length), offset, bytes),
    resize: (path, sizeBytes) => change(path, sizeBytes),
    freeBytes: async () => ok(freeBytes()),
    sizeBytes: async () => ok(2 ** 40),
    statFilesystem: async () =>
      ok({ sizeBytes: 2 ** 40, availableBytes: freeBytes(), inodes: 2 ** 20, freeInodes: 2 ** 19 }),
  };
}
