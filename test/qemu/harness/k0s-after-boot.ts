import type { SingleVmNode } from "./one-node.ts";

const DIAGNOSTICS = "systemctl list-jobs; journalctl -b -n 40 --no-pager -u k0scontroller";

/** A node that has booted again is in service as soon as its API is up. Its mounts, its overlay and k0s come later. */
export const waitForK0s = ({ shell }: SingleVmNode): Promise<string> =>
  shell.must(
    `timeout 600 sh -c 'until systemctl -q is-active k0scontroller && k0s status; do sleep 5; done' ||
       { ${DIAGNOSTICS}; false; }`,
    700_000,
  );
