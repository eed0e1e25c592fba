/** Kernel modules on a running node. None is unloaded: a disk or a link may hang on it. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Notice } from "../../lib/core/notice.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { linesOf } from "./host-files.ts";

const ABSENT = "no-module";

export const modulesNotice: Notice = {
  async check([file], host) {
    for (const name of linesOf(file?.next)) {
      if (!linesOf(file?.old).includes(name) && !(await wouldLoad(host, name))) return absent(name);
    }
    return ok(undefined);
  },
  // Before any file is written: a sysctl of the same document may exist only with its module.
  async before([file], { host, reason, warn }) {
    for (const name of linesOf(file?.next)) {
      const loaded = await load(host, name);
      if (loaded.ok) continue;
      // A driver whose device is missing keeps no machine from becoming a node, such as the one that a backup is restored on.
      const isNew = !linesOf(file?.old).includes(name);
      if (reason === "apply" ? isNew : reason === "first-boot" && loaded.error.code === ABSENT) return loaded;
      warn(loaded.error.message);
    }
    return ok(undefined);
  },
  after: () => Promise.resolve(ok(undefined)),
};

const wouldLoad = async (host: Host, name: string, ...flags: readonly string[]): Promise<boolean> =>
  (await host.exec({ argv: ["modprobe", "--dry-run", ...flags, name] })).exitCode === 0;

const absent = (name: string): Result<never, AppError> =>
  fail(ABSENT, `node.modules: this image has no module '${name}'`, { hint: "check its spelling" });

/** The daemon may load none itself. The unit succeeds whatever comes of it, so the kernel is asked afterwards. */
async function load(host: Host, name: string): Promise<Result<void, AppError>> {
  if (!(await wouldLoad(host, name))) return absent(name);
  const started = await host.systemd.restart(`modprobe@${name}.service`);
  if (!started.ok || !(await wouldLoad(host, name, "--first-time"))) return started;
  return fail("module", `node.modules: the kernel does not load '${name}'`, {
    hint: "a driver may need hardware that this machine lacks",
  });
}
