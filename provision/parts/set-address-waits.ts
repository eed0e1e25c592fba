/**
 * Starts and stops the units that wait for the node's recorded addresses. A wait for an address that is no longer
 * recorded would never end.
 */
import { parseAddressWaitUnits } from "../../k0s/address-wait.ts";
import type { FileChangeHooks } from "../../lib/core/change-hooks.ts";
import { ok } from "../../lib/core/result.ts";

export const addressWaitChangeHooks: FileChangeHooks = {
  async after(files, { host: { systemd }, warn }) {
    const old = files.flatMap((file) => parseAddressWaitUnits(file.old));
    const next = files.flatMap((file) => parseAddressWaitUnits(file.next));
    // Start new waits explicitly, because a k0s start job that is already queued does not pull them in.
    for (const unit of next.filter((each) => !old.includes(each))) {
      const started = await systemd.start(unit, { noBlock: true });
      if (!started.ok) warn(started.error.message);
    }
    for (const unit of old.filter((each) => !next.includes(each))) {
      const stopped = await systemd.stop(unit);
      if (!stopped.ok) warn(stopped.error.message);
    }
    return ok(undefined);
  },
};
