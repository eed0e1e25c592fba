/** Builds the root filesystem of container nodes: the contents of the root image, not packed into a squashfs. */
import { join } from "node:path";
import type { TestK0sChoice } from "./k0s.ts";

const repository = join(import.meta.dir, "../..");

/** Returns the root directory. The runner builds it once, and passes it to each test file in CORIUM_CONTAINER_ROOT. */
export async function buildContainerNodeRootfs(
  k0s: TestK0sChoice,
  progress: "shown" | "quiet" = "quiet",
): Promise<string> {
  const out = join(repository, "out/container", k0s.isReal ? "real" : "simulator");
  const child = Bun.spawn([process.execPath, "iso/build.ts", ...k0s.argv, "--root-only", "--out", out], {
    cwd: repository,
    stdin: "ignore",
    stdout: progress === "shown" ? "inherit" : "ignore",
    stderr: "pipe",
  });
  const [errors, status] = await Promise.all([child.stderr.text(), child.exited]);
  if (status !== 0) throw new Error(`failed to build the root filesystem for containers:\n${errors}`);
  return join(out, "root");
}
