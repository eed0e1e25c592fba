/** Standard output and standard error: in order, whole before the process ends, and never a wait for a slow reader. */
import { writeSync } from "node:fs";

type Name = "stdout" | "stderr";

/** So much goes straight to the descriptors, as any pipe takes it at once: to load the streams takes 4 ms. */
let directBytes = 4096;
const unwritten = new Set<Promise<void>>();
let failure: NodeJS.ErrnoException | undefined;

/** From here on everything goes through the streams, or it might overtake what they hold. */
export function streamOf(name: Name): NodeJS.WriteStream {
  if (directBytes >= 0) for (const stream of [process.stdout, process.stderr]) stream.on("error", onError);
  directBytes = -1;
  return process[name];
}

export function write(name: Name, text: string): void {
  const rest = text.length <= directBytes ? writeDirectly(name, Buffer.from(text)) : text;
  if (rest.length === 0) return;
  // Only the callback of a write itself tells that it is done: that of an empty one behind it is called at once.
  const written = new Promise<void>((resolve) => {
    streamOf(name).write(rest, (error) => {
      if (error) onError(error);
      resolve();
    });
  }).finally(() => unwritten.delete(written));
  unwritten.add(written);
}

/** Returns what is left. After any error the stream tries again, and says what is wrong. */
function writeDirectly(name: Name, bytes: Buffer): Buffer {
  if (bytes.length > directBytes) return bytes;
  directBytes -= bytes.length;
  try {
    return bytes.subarray(writeSync(name === "stdout" ? 1 : 2, bytes));
  } catch {
    return bytes;
  }
}

function onError(error: NodeJS.ErrnoException): void {
  // `cctl logs | head`: a reader that went away is no failure of ours.
  if (error.code === "EPIPE") process.exit(0);
  failure ??= error;
}

/** Pipes are written asynchronously; leaving before a slow reader has all of it cuts the output. Gives the first failure. */
export async function allWritten(): Promise<NodeJS.ErrnoException | undefined> {
  while (unwritten.size > 0) await Promise.all(unwritten);
  return failure;
}
