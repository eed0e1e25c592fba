/** k0s before 1.36 ships containerd 1, whose registry configuration format makes k0s 1.36 refuse to start. */
import { readK0sVersion } from "../../k0s/service/control.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ChangedFile, FileChangeHooks } from "../../lib/core/change-hooks.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { k0sSupportsRegistryConfig } from "../../render/outbound/render-registries.ts";

async function check(files: readonly ChangedFile[], host: Host): Promise<Result<void, AppError>> {
  const version = files.some(({ next }) => next !== undefined) ? await readK0sVersion(host) : undefined;
  if (version?.ok !== true || k0sSupportsRegistryConfig(version.value)) return ok(undefined);
  return fail(
    "registries",
    `registries: this setting requires k0s 1.36 or later, but this node runs ${version.value}`,
    {
      hint: "upgrade the node first; trust.certificates and proxy work with any k0s version",
    },
  );
}

/**
 * These hooks only check the k0s version. containerd needs no notification, because it reads the files at every pull.
 */
export const registryConfigChangeHooks: FileChangeHooks = {
  check,
  before: async (files, { host, reason }) =>
    reason === "apply" || reason === "first-boot" ? check(files, host) : ok(undefined),
  after: async () => ok(undefined),
};
