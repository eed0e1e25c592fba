/** k0s before 1.36 has containerd 1, which is told of registries in words that 1.36 refuses to start with. */
import { readVersion } from "../../k0s/service/control.ts";
import { fail } from "../../kit/app-error.ts";
import type { Notice } from "../../kit/notice.ts";
import { ok } from "../../kit/result.ts";

/** containerd itself is told nothing: it reads the files at each pull. */
export const registriesNotice: Notice = {
  async before(files, { host, reason }) {
    const isNew = (reason === "apply" || reason === "first-boot") && files.some(({ next }) => next !== undefined);
    const version = isNew ? await readVersion(host) : undefined;
    if (version?.ok !== true || Number(/^v1\.(\d+)\./.exec(version.value)?.[1] ?? Infinity) >= 36) return ok(undefined);
    return fail("registries", `registries: they take k0s 1.36 or later, and this node has ${version.value}`, {
      hint: "upgrade the node first; trust.certificates and proxy work with any k0s",
    });
  },
  after: async () => ok(undefined),
};
