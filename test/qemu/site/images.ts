/**
 * Test cases for the network storage tools and for image bundles. The simulator imports no images, so the cases check
 * the files.
 */
import { expect } from "bun:test";
import { sampleImageBundle } from "../../support/fake-images.ts";
import type { SingleVmNode } from "../harness/one-node.ts";

const SLOW_MS = 300_000;
const JOURNAL = "journalctl -b -n 60 --no-pager -u corium-apid -u iscsid -u multipathd -u systemd-udevd";

const run = (node: SingleVmNode, script: string): Promise<string> =>
  node.shell.must(`( set -e\n${script}\n); [ $? = 0 ] || { ${JOURNAL}; false; }`, SLOW_MS);
const cctl = (node: SingleVmNode, ...argv: string[]): Promise<string> =>
  node.operator.must([...argv, "--yes"], SLOW_MS);

async function expectOwnInitiatorName(node: SingleVmNode): Promise<void> {
  expect(await run(node, "cat /etc/iscsi/initiatorname.iscsi")).toBe(
    `InitiatorName=iqn.1993-08.org.debian:01:${await run(node, "cat /var/lib/corium/etc/machine-id")}`,
  );
}

/** The test cases by name, which site.vm.test.ts runs on its shared node. */
export const CASES: Record<string, (node: SingleVmNode) => Promise<void>> = {
  async "the programs for storage start, none of them runs or listens, and the initiator name is the node's"(node) {
    await run(node, "iscsiadm --version; mount.nfs -V; multipath -t >/dev/null; modprobe -n -a ceph rbd nbd nfsv4");
    expect(await run(node, "pgrep -l 'iscsid|multipathd|rpcbind|rpc[.]' || true")).toBe("");
    expect(await run(node, "ss -Hlntux")).not.toMatch(/:(111|19531|19532)\s|ISCSIADM|multipathd|rpcbind/);
    await expectOwnInitiatorName(node);
  },

  async "iscsid and multipathd start when their modules load, and claim no local disk"(node) {
    await run(
      node,
      `modprobe -a iscsi_tcp dm_multipath
for unit in iscsid multipathd; do timeout 150 sh -c "until systemctl -q is-active $unit; do sleep 1; done"; done`,
    );
    // multipathd prints "ok" for an empty list.
    expect(await run(node, "multipathd show paths raw format %d"), await run(node, JOURNAL)).toBe("ok");
    await run(node, "systemctl stop iscsid.socket iscsid multipathd.socket multipathd");
  },

  async "a bundle is pushed, fetched from a URL in the document, and removed"(node) {
    const before = await run(node, "cat /etc/corium/config.yaml");
    const pushed = sampleImageBundle("pushed", "x".repeat(5_000_000));
    const served = sampleImageBundle("served");
    const apply = (text: string) => cctl(node, "apply", "node1", "--file", node.file("images.yaml", `${text}\n`));
    await cctl(node, "images", "push", "node1", node.file("pushed.tar", pushed.content));
    const server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response(served.content) });
    try {
      // The VM reaches the host's loopback at its gateway address.
      await apply(
        `${before}\nimages: [{ name: served, url: "http://10.0.2.2:${server.port}/", sha256: "${served.sha256}" }]`,
      );
    } finally {
      await server.stop(true);
    }
    for (const { path, sha256 } of [pushed, served]) expect(await run(node, `sha256sum ${path}`)).toStartWith(sha256);
    await apply(before);
    for (const { name } of [pushed, served]) await cctl(node, "images", "remove", "node1", name);
    expect(await run(node, "find /var/lib/k0s/images /var/lib/k0s/incoming-images -type f")).toBe("");
  },
};

/** Checks that the iSCSI initiator name persists. It needs no field in the document. */
export const KEPT = { yaml: "", expectIn: expectOwnInitiatorName };
