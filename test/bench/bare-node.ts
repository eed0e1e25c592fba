/** Creates container nodes that run k0s without Corium, and observes k0s in the same way with and without it. */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { K0S_CONFIG_PATH, K0S_UNITS } from "../../k0s/paths.ts";
import type { ContainerLab } from "../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../sandbox/container/node.ts";
import { readFileOrEmpty } from "../../sandbox/container/process.ts";

const UNITS = join(import.meta.dir, "../../iso/rootfs/usr/lib/systemd/system");
const STORAGE_UNITS = join(import.meta.dir, "../../iso/rootfs-storage/usr/lib/systemd/system");

/** Copies the files in /etc that the node keeps across boots, which include k0s.yaml and the k0s unit. */
export function saveKeptEtc(node: ContainerNode, keptEtc: string): void {
  cpSync(join(node.directory, "state/etc"), keptEtc, { recursive: true, verbatimSymlinks: true });
}

/** Creates a node with the files from `saveKeptEtc`, but with Corium's units and drop-ins masked. */
export function createBareNode(lab: ContainerLab, name: string, number: number, keptEtc: string): ContainerNode {
  const node = lab.create(name, number);
  cpSync(keptEtc, join(node.directory, "state/etc"), { recursive: true, verbatimSymlinks: true });
  // The API server would not start without the encryption file, which one of the masked drop-ins writes.
  const config = join(node.directory, "state", K0S_CONFIG_PATH);
  if (existsSync(config))
    writeFileSync(config, readFileSync(config, "utf8").replace(/^ *encryption-provider-config: .*\n/m, ""));
  const masks = join(node.directory, "state/etc/systemd/system");
  const dropIns = K0S_UNITS.map((unit) => `${unit}.service.d`);
  for (const directory of dropIns) {
    mkdirSync(join(masks, directory), { recursive: true });
    // This drop-in requires a Corium unit, which is masked below.
    rmSync(join(masks, directory, "50-corium-address.conf"), { force: true });
  }
  const units = [UNITS, STORAGE_UNITS].flatMap((directory) => readdirSync(directory));
  for (const path of [
    ...units.filter((unit) => /^corium-.*\.(service|timer)$/.test(unit)),
    ...dropIns.flatMap((directory) => readdirSync(join(UNITS, directory)).map((file) => join(directory, file))),
  ])
    symlinkSync("/dev/null", join(masks, path));
  return node;
}

/**
 * Requests a path from a controller's API server at its forwarded port. Returns undefined while it does not respond.
 * The request comes from the host, because a kubectl several times a second would slow the node down.
 */
export async function requestKubernetesApi(
  controller: ContainerNode,
  apiPort: number,
  path: string,
): Promise<{ readonly status: number; readonly text: string } | undefined> {
  const pem = (name: string): string => readFileOrEmpty(join(controller.directory, "var/lib/k0s/pki", name));
  const tls = { ca: pem("ca.crt"), cert: pem("admin.crt"), key: pem("admin.key") };
  if (Object.values(tls).includes("")) return undefined;
  try {
    const response = await fetch(`https://127.0.0.1:${apiPort}${path}`, { tls, signal: AbortSignal.timeout(1000) });
    return { status: response.status, text: await response.text() };
  } catch {
    return undefined;
  }
}

/** Returns when k0s first started in this boot, in milliseconds since the epoch. */
export async function readK0sStartMs({ shell }: ContainerNode): Promise<number> {
  const units = K0S_UNITS.map((unit) => `--unit=${unit}`).join(" ");
  const journal = await shell.must(`journalctl --boot ${units} --output=short-unix _PID=1`);
  return Number(/^([\d.]+) .* Started /m.exec(journal)?.[1]) * 1000;
}
