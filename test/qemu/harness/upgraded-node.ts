/**
 * A node with state that an upgrade must preserve: cluster data on an array, a Kubernetes object, an overlay and
 * sysctls.
 */
import type { UpgradeAnswer } from "../../../api/upgrade.ts";
import { wireguardPrivateKeyFromBytes, deriveWireguardPublicKey } from "../../../wireguard/key.ts";
import { seededBytes } from "../../support/seed.ts";
import { MIRRORED_NODE_DOCUMENT } from "./documents.ts";
import { getTestImage } from "./image.ts";
import { listManagedFileHashes } from "./inside.ts";
import type { CctlRunResult } from "../../../sandbox/qemu/node.ts";
import { type SingleVmNode, openSingleVmNode } from "./one-node.ts";
import type { VmDiskOptions } from "../../../sandbox/qemu/options.ts";
import { join } from "node:path";
import { createQcow2Image } from "./disk.ts";

/** Under emulation, writing a slot takes as long as a boot, and a failed trial needs two boots. */
export const UPGRADE_TIMEOUT_MS = 2_400_000;
export const SYSCTL_FILE_PATH = "/etc/sysctl.d/90-corium.conf";
export const UPGRADE_DATA_DISKS = ["data-a", "data-b"].map((serial) => ({ serial, sizeMiB: 512 }));

const newKey = (): string => wireguardPrivateKeyFromBytes(seededBytes(32));
const DOCUMENT = `${MIRRORED_NODE_DOCUMENT.replace("name: node1", "name: node1, sysctls: { vm.swappiness: 7 }")}wireguard:
  - name: wg0
    address: 10.9.0.1/24
    listenPort: 51820
    privateKey: "${newKey()}"
    peers: [{ publicKey: "${deriveWireguardPublicKey(newKey())}", allowedIPs: [10.9.0.2/32] }]
`;

const OBJECT = "{apiVersion: v1, kind: ConfigMap, metadata: {name: shop, namespace: default}, data: {open: daily}}";

const JOURNALS =
  "for boot in -1 0; do journalctl -b $boot -n 60 --no-pager -u corium-apid -u 'corium-trial@*' -u 'corium-upgrade*' -u rauc -u k0scontroller; done";

export interface UpgradeTestNode {
  readonly node: SingleVmNode;
  /** Brings the node into service and creates its test data. `extra` is appended to the document, `arrays` to its RAID list. */
  readonly start: (extra?: string, arrays?: string) => Promise<void>;
  /** Runs a script as root, first waiting for the shell in case the node has rebooted. */
  readonly run: (script: string) => Promise<string>;
  readonly cctl: (verb: string, ...extra: readonly string[]) => Promise<CctlRunResult>;
  readonly status: () => Promise<UpgradeAnswer>;
  /** Waits until the node is healthy, and returns all the state that an upgrade must not change. */
  readonly belongings: () => Promise<object>;
  /** Returns cctl's output and the node's journals, for use in a failure message. */
  readonly told: (result: CctlRunResult) => Promise<string>;
}

export async function createUpgradeDataDisks(directory: string): Promise<readonly VmDiskOptions[]> {
  const disks = UPGRADE_DATA_DISKS.map((disk) => ({
    ...disk,
    path: join(directory, disk.serial),
    format: "qcow2" as const,
  }));
  for (const { path, sizeMiB } of disks) await createQcow2Image(path, { sizeMiB });
  return disks;
}

export const openUpgradeTestNode = async (
  name: string,
  directory: string,
  extra: readonly VmDiskOptions[] = [],
): Promise<UpgradeTestNode> =>
  wrapUpgradeTestNode(
    await openSingleVmNode(await getTestImage(), {
      name,
      disks: [...(await createUpgradeDataDisks(directory)), ...extra],
      canWatchdogReset: true,
    }),
  );

/** Adds the upgrade test functions to a node, which must have the `UPGRADE_DATA_DISKS`. */
export function wrapUpgradeTestNode(node: SingleVmNode): UpgradeTestNode {
  const run = async (script: string): Promise<string> => {
    await node.shell.waitReady(UPGRADE_TIMEOUT_MS);
    return node.shell.must(script, UPGRADE_TIMEOUT_MS);
  };
  const cctl: UpgradeTestNode["cctl"] = (verb, ...extra) =>
    node.operator.cctl([verb, "node1", ...extra], UPGRADE_TIMEOUT_MS);
  const healthy = () =>
    node.until("a healthy node", async () => {
      const found = await node.operator.status("node1");
      // An array counts as healthy while it resyncs, which it does when new and after a power loss, so the resync is
      // checked separately.
      const isResyncDone = found?.storage.arrays.every(({ state }) => state !== "resyncing");
      return found?.health.verdict === "healthy" && found.config.state === "in-sync" && isResyncDone && found;
    });
  return {
    node,
    run,
    cctl,
    async start(extra = "", arrays = "") {
      await node.switchOn(DOCUMENT.replace("wireguard:", `${arrays}wireguard:`) + extra);
      await healthy();
      await run(`printf %s '${OBJECT}' | k0s kubectl apply -f - && echo stock >/var/lib/k0s/data && sync`);
    },
    status: () => node.until("a status", async () => (await node.operator.status("node1"))?.upgrade),
    async belongings() {
      const { machineID, management, storage, overlay } = await healthy();
      return {
        machineID,
        management,
        arrays: storage.arrays.map(({ name: array, state }) => [array, state]),
        overlay: overlay.map(({ publicKey, up }) => [publicKey, up]),
        inside: await run(
          "k0s kubectl get configmap shop -n default -o 'jsonpath={.metadata.uid}'; cat /var/lib/k0s/data /proc/sys/vm/swappiness",
        ),
        files: (await listManagedFileHashes(node.shell)).split("\n").filter((line) => !line.endsWith(SYSCTL_FILE_PATH)),
      };
    },
    told: async ({ stdout, stderr }) => `${stdout}${stderr}\n${await run(`${JOURNALS}; true`)}`,
  };
}
