import { constants } from "node:fs";
import { type FileHandle, open, statfs } from "node:fs/promises";

import type { RandomAccessFileIo } from "../core/ports.ts";
import { tryFileOperation } from "./files.ts";

const WRITING = constants.O_WRONLY | constants.O_CREAT | constants.O_NOFOLLOW;

const withOpen = <T>(path: string, flags: number, use: (file: FileHandle) => Promise<T>) =>
  tryFileOperation(path, async () => {
    await using file = await open(path, flags, 0o600);
    return await use(file);
  });

export const realLargeFiles: RandomAccessFileIo = {
  readAt: (path, offset, length) =>
    withOpen(path, constants.O_RDONLY, async (file) => {
      const bytes = Buffer.allocUnsafe(length);
      let filled = 0;
      while (filled < length) {
        const { bytesRead } = await file.read(bytes, filled, length - filled, offset + filled);
        if (bytesRead === 0) break;
        filled += bytesRead;
      }
      return bytes.subarray(0, filled);
    }),
  writeAt: (path, offset, bytes) =>
    withOpen(path, WRITING, async (file) => {
      for (let done = 0; done < bytes.length;) {
        done += (await file.write(bytes, done, bytes.length - done, offset + done)).bytesWritten;
      }
    }),
  resize: (path, sizeBytes) => withOpen(path, WRITING, (file) => file.truncate(sizeBytes)),
  freeBytes: (path) =>
    tryFileOperation(path, async () => {
      const { bavail, bsize } = await statfs(path);
      return bavail * bsize;
    }),
  sizeBytes: (path) =>
    tryFileOperation(path, async () => {
      const { blocks, bsize } = await statfs(path);
      return blocks * bsize;
    }),
  statFilesystem: (path) =>
    tryFileOperation(path, async () => {
      const { blocks, bavail, bsize, files, ffree } = await statfs(path);
      return { sizeBytes: blocks * bsize, availableBytes: bavail * bsize, inodes: files, freeInodes: ffree };
    }),
};
