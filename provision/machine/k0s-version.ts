import { runK0sCommand } from "../../k0s/call.ts";
import { readImageRelease } from "../../lib/bundle/read-release.ts";
import type { Host } from "../../lib/core/ports.ts";

/**
 * Returns a version such as `v1.34.1+k0s.0`, or undefined if there is no k0s. It prefers the image's release metadata,
 * because starting the k0s binary takes a quarter of a second of CPU time.
 */
export async function readImageK0sVersion(host: Host): Promise<string | undefined> {
  const text = (await readImageRelease(host.files))?.k0sVersion ?? (await runK0sCommand(host, ["version"])).stdout;
  return /^v\d+\.\d+\.\d+\S*/.exec(text.trim())?.[0];
}
