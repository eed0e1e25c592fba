/** The waits for the node's addresses follow its record. One for an address that is no longer recorded would never end. */
import { waitsIn } from "../../k0s/hold.ts";
import type { Notice } from "../../lib/core/notice.ts";
import { ok } from "../../lib/core/result.ts";

export const holdsNotice: Notice = {
  async after(files, { host: { systemd }, warn }) {
    const old = files.flatMap((file) => waitsIn(file.old));
    const next = files.flatMap((file) => waitsIn(file.next));
    // A start of k0s that waits already does not pull them in by itself.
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
