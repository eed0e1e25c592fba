/**
 * Disks with a volatile write cache, served to a VM over NBD. Unlike a write log, they know which disk was flushed and
 * when the flush completed, so they show a driver that does not wait for it.
 */
import { createServer, type Socket } from "node:net";
import { join } from "node:path";
import { createSeededFloatGenerator } from "./write-log.ts";

export interface CachedWrite {
  readonly disk: number;
  readonly offset: number;
  readonly data: Buffer;
  /** The number of writes that had arrived when a flush made this one durable. */
  durableAfter: number;
}

export interface DiskRecording {
  readonly writes: readonly CachedWrite[];
  /** Rewinds the disks to a power loss just after this write. Each earlier one that is not durable may be lost. */
  readonly cutAfter: (index: number, seed: number) => void;
}

export interface CachedDisks {
  readonly qemuArguments: readonly string[];
  /** Records the writes during `work`, while each disk takes a different time for a flush. */
  record(work: () => Promise<unknown>): Promise<DiskRecording>;
  erase(): void;
  close(): void;
}

const FLUSH_STEP_MS = 20;

export function serveCachedDisks(directory: string, count: number, sizeBytes: number): CachedDisks {
  const images = Array.from({ length: count }, () => Buffer.alloc(sizeBytes));
  let recorded: CachedWrite[] | undefined;
  const servers = images.map((image, disk) =>
    createServer((socket) =>
      serveNbd(socket, image, {
        onWrite: (offset, data) => recorded?.push({ disk, offset, data, durableAfter: Infinity }),
        async flush() {
          const writes = recorded;
          if (writes === undefined) return;
          const cached = writes.filter((write) => write.disk === disk && write.durableAfter === Infinity);
          await Bun.sleep(FLUSH_STEP_MS * (disk + 1));
          for (const write of cached) write.durableAfter = Math.min(write.durableAfter, writes.length);
        },
      }),
    ).listen(join(directory, `nbd${disk}`)),
  );
  return {
    qemuArguments: images.flatMap((_, disk) => [
      "-blockdev",
      `driver=nbd,node-name=nbd${disk},server.type=unix,server.path=${join(directory, `nbd${disk}`)}`,
      "-device",
      `virtio-blk-pci,drive=nbd${disk},serial=cached-${disk},write-cache=on,discard=off,write-zeroes=off`,
    ]),
    async record(work) {
      const before = images.map((image) => Buffer.from(image));
      const writes: CachedWrite[] = [];
      recorded = writes;
      await work();
      recorded = undefined;
      return {
        writes,
        cutAfter(index, seed) {
          const random = createSeededFloatGenerator(seed);
          for (const [disk, image] of before.entries()) images[disk]?.set(image);
          for (const [at, { disk, offset, data, durableAfter }] of writes.slice(0, index + 1).entries())
            if (at === index || durableAfter <= index || random() < 0.5) images[disk]?.set(data, offset);
        },
      };
    },
    erase: () => images.forEach((image) => image.fill(0)),
    close: () => servers.forEach((server) => server.close()),
  };
}

const NBD_REQUEST_BYTES = 28;
const [NBD_READ, NBD_WRITE, NBD_FLUSH] = [0, 1, 3];

/** Serves one connection with NBD's oldstyle handshake, which has no negotiation. */
function serveNbd(
  socket: Socket,
  image: Buffer,
  cache: { onWrite(offset: number, data: Buffer): void; flush(): Promise<void> },
): void {
  const greeting = Buffer.alloc(152);
  greeting.write("NBDMAGIC");
  greeting.writeBigUInt64BE(0x420281861253n, 8);
  greeting.writeBigUInt64BE(BigInt(image.length), 16);
  // These flags are NBD_FLAG_HAS_FLAGS and NBD_FLAG_SEND_FLUSH.
  greeting.writeUInt32BE(0b101, 24);
  socket.write(greeting);
  let input = Buffer.alloc(0);
  socket.on("error", () => socket.destroy());
  socket.on("data", (chunk: Buffer) => {
    input = Buffer.concat([input, chunk]);
    while (input.length >= NBD_REQUEST_BYTES) {
      const [command, offset, length] = [
        input.readUInt16BE(6),
        Number(input.readBigUInt64BE(16)),
        input.readUInt32BE(24),
      ];
      const end = NBD_REQUEST_BYTES + (command === NBD_WRITE ? length : 0);
      if (input.length < end) return;
      const reply = Buffer.concat([Buffer.from("6744669800000000", "hex"), input.subarray(8, 16)]);
      if (command === NBD_READ) socket.write(Buffer.concat([reply, image.subarray(offset, offset + length)]));
      else if (command === NBD_FLUSH) void cache.flush().then(() => socket.write(reply));
      else if (command === NBD_WRITE) {
        const data = Buffer.from(input.subarray(NBD_REQUEST_BYTES, end));
        image.set(data, offset);
        cache.onWrite(offset, data);
        socket.write(reply);
      } else socket.end();
      input = input.subarray(end);
    }
  });
}
