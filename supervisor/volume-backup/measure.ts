/** Measures the space that a directory takes, which hard links and holes make smaller than the sizes of its files. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { describeToolFailure, WALK_TIMEOUT_MS } from "../space/usage.ts";
import type { DiskUse } from "./model.ts";

/** A file counts as sparse if less than this share of it is allocated. */
const SPARSE_RATIO = 0.95;

export async function measureDiskUse(host: Host, path: string): Promise<Result<DiskUse, AppError>> {
  const run = (argv: readonly string[]) => host.exec({ argv, timeoutMs: WALK_TIMEOUT_MS });
  const [du, ratios] = await Promise.all([
    run(["du", "--summarize", "--one-file-system", "--block-size=1", "--", path]),
    run(["find", path, "-xdev", "-ignore_readdir_race", "-type", "f", "-size", "+64k", "-printf", "%S\\n"]),
  ]);
  // du fails if a file vanishes, but still prints the total.
  const usedBytes = Number.parseInt(du.stdout, 10);
  if (Number.isNaN(usedBytes)) return fail("unreadable", `failed to measure ${path}: ${describeToolFailure(du)}`);
  const isSparse = ratios.stdout.matchAll(/.+\n/g).some(([line]) => Number.parseFloat(line) < SPARSE_RATIO);
  return ok({ usedBytes, isSparse });
}
