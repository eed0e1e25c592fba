// budget: 5400 s
/**
 * Sets a node up with the image and the cctl of the last release, and upgrades it with the files of this one. A
 * release has no root shell, so from then on the test sees only what an operator sees.
 */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "yaml";
import { version } from "../../lib/core/version.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { findFreePort } from "../../sandbox/qemu/vm.ts";
import { createSystemDiskOverlay } from "./harness/installed.ts";
import { type SingleVmNode, openVmNodeOnDisks } from "./harness/one-node.ts";
import { findReleaseFile, prepareRehearsal } from "./harness/rehearsal.ts";
import { LAST_RELEASE, prepareEarlierRelease } from "./harness/released-image.ts";
import { createReplaceableCctl } from "./harness/replaceable-cctl.ts";
import { UPGRADE_TIMEOUT_MS, createUpgradeDataDisks, wrapUpgradeTestNode } from "./harness/upgraded-node.ts";

/** Returns the node's identity, array and overlay key, and an object that k0s stores on that array. */
async function readBelongings(node: SingleVmNode, kubeconfig: string, kubePort: number): Promise<object> {
  const { machineID, management, storage, overlay } = await node.until("a healthy node", async () => {
    const status = await node.operator.status("node1");
    return status?.health.verdict === "healthy" && status;
  });
  const { clusters, users } = parse(kubeconfig);
  const decode = (data: string): string => Buffer.from(data, "base64").toString();
  const tls = {
    ca: decode(clusters[0].cluster["certificate-authority-data"]),
    cert: decode(users[0].user["client-certificate-data"]),
    key: decode(users[0].user["client-key-data"]),
  };
  const response = await fetch(`https://127.0.0.1:${kubePort}/api/v1/namespaces/default/configmaps/shop`, { tls });
  const [arrays, keys] = [storage.arrays.map(({ name }) => name), overlay.map(({ publicKey }) => publicKey)];
  return { machineID, management, arrays, keys, object: await response.json() };
}

test(
  "a node, its data, its kubeconfig and the cctl store of the last release all work with this release",
  async () => {
    const directory = mkdtempSync(join(tmpdir(), "corium-to-release-"));
    const release = join(directory, "release");
    await prepareRehearsal(release);
    const { image, program } = await prepareEarlierRelease("upgrade-to-release", LAST_RELEASE);
    const client = createReplaceableCctl(program);
    const operator = await createTestCctlUser({ command: [client.path] });
    const disks = [await createSystemDiskOverlay(image, directory), ...(await createUpgradeDataDisks(directory))];
    const kubePort = await findFreePort();
    const { node, start, status } = wrapUpgradeTestNode(
      await openVmNodeOnDisks({ name: "upgrade-to-release", disks, hostPorts: { 6443: kubePort } }, operator),
    );
    const cctl = (...args: readonly string[]): Promise<string> => operator.must(args, UPGRADE_TIMEOUT_MS);
    try {
      await start();
      const kubeconfig = await cctl("kubeconfig", "node1");
      const before = await readBelongings(node, kubeconfig, kubePort);
      expect(before).toMatchObject({ arrays: ["data"], object: { data: { open: "daily" } } });

      client.install(findReleaseFile(release, "-linux-x64"));
      await cctl("upgrade", "node1", findReleaseFile(release, "-amd64.raucb"), "--yes");
      expect(await readBelongings(node, kubeconfig, kubePort)).toEqual(before);
      expect(await status()).toMatchObject({ running: { version }, failed: [] });
    } finally {
      await node.close();
      client.remove();
      rmSync(directory, { recursive: true, force: true });
    }
  },
  3 * UPGRADE_TIMEOUT_MS,
);
