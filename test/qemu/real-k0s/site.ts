/**
 * A cluster with a real k0s, a mesh and the firewall: a controller that runs pods, and a worker with its volumes on RAID.
 * The worker is a VM. So is the controller, unless the host lacks KVM: emulated, k0s gives up before its API server is ready.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { sha256Of } from "../../../lib/core/sha256.ts";
import { shellQuote } from "../../../lib/core/shell-quote.ts";
import { getContainerNodeFields } from "../../../sandbox/container/cluster.ts";
import type { ContainerLab } from "../../../sandbox/container/lab.ts";
import { formatTestNetworkIp } from "../../../sandbox/container/network.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { chooseAcceleratorFor } from "../../../sandbox/qemu/accel.ts";
import { deriveWireguardPublicKey, wireguardPrivateKeyFromBytes } from "../../../wireguard/key.ts";
import { seededBytes } from "../../support/seed.ts";
import { startTestHttpServer } from "../harness/http.ts";
import { buildTestImage } from "../harness/image.ts";
import { provideUserspaceWireguard, startUserspaceIpip } from "./userspace-tunnels.ts";
import { type SiteMachine, type VmMachine, startVmMachine } from "./vm-machine.ts";

/** An emulated worker takes minutes to unpack k0s's images. */
export const SLOW_MS = 1_500_000;
export const VOLUMES_PATH = "/srv/data/volumes";
const [CONTROLLER, WORKER] = [11, 21];
/** Kubernetes gives the second Node the second subnet. */
const WORKER_POD_CIDR = "10.244.1.0/24";

type NodeFields = Readonly<Record<string, unknown>> & { readonly images?: readonly object[] };

export interface RealK0sSite {
  readonly lab: ContainerLab;
  readonly controller: SiteMachine;
  readonly worker: VmMachine;
  /** The machines that are VMs, the controller first. */
  readonly vms: readonly VmMachine[];
  kubectl(args: readonly string[], stdin?: string): Promise<string>;
  /** Returns the last document that a machine got. */
  documentOf(name: string): NodeFields;
  /** Applies the machine's last document with these top-level fields replaced. */
  apply(name: string, fields: NodeFields): Promise<void>;
}

const meshAddress = (number: number): string => `10.9.0.${number}`;
const keys = new Map([CONTROLLER, WORKER].map((number) => [number, wireguardPrivateKeyFromBytes(seededBytes(32))]));
const publicKeyOf = (number: number): string => deriveWireguardPublicKey(keys.get(number) ?? "") ?? "";

function buildSharedFields(number: number, peer: number): object {
  const peers = [
    {
      publicKey: publicKeyOf(peer),
      endpoint: `${formatTestNetworkIp(peer)}:51820`,
      allowedIPs: [`${meshAddress(peer)}/32`],
    },
  ];
  const address = `${meshAddress(number)}/24`;
  return {
    api: { enabled: true },
    cluster: { name: "demo" },
    volumes: { path: VOLUMES_PATH },
    backup: { enabled: false },
    firewall: { operators: [formatTestNetworkIp(1)], members: [CONTROLLER, WORKER].map(formatTestNetworkIp) },
    wireguard: [{ name: "wg0", address, listenPort: 51_820, nodeAddress: true, privateKey: keys.get(number), peers }],
  };
}

/** Serves the lab's image bundle to the VMs. Without one, they pull their images. */
function serveImageBundle(lab: ContainerLab): object {
  const { images } = lab.k0s;
  if (images === undefined) return {};
  const server = startTestHttpServer({ respond: () => new Response(Bun.file(images)) });
  lab.onClose(() => server.stop());
  const sha256 = sha256Of(readFileSync(images));
  return { images: [{ name: "k0s", url: `${server.url}/k0s.tar`, sha256 }] };
}

async function startControllerContainer(lab: ContainerLab): Promise<ContainerNode> {
  const node = await lab.boot("controller", CONTROLLER);
  const config = `[Interface]
PrivateKey = ${keys.get(CONTROLLER)}
ListenPort = 51820
[Peer]
PublicKey = ${publicKeyOf(WORKER)}
Endpoint = ${formatTestNetworkIp(WORKER)}:51820
AllowedIPs = ${meshAddress(WORKER)}/32`;
  await provideUserspaceWireguard(node, config);
  return node;
}

/** Starts the machines in the lab, and waits until both are in service. */
export async function openRealK0sSite(lab: ContainerLab): Promise<RealK0sSite> {
  const { operator } = lab;
  const image = await buildTestImage(undefined, undefined, lab.k0s.argv);
  const dataDisks = ["data-a", "data-b", "backups"];
  const worker = await startVmMachine(lab, image, { name: "worker", number: WORKER, memoryMiB: 2048, dataDisks });
  const hasKvm = (await chooseAcceleratorFor("amd64")).accel === "kvm";
  const controller = hasKvm
    ? await startVmMachine(lab, image, { name: "controller", number: CONTROLLER, memoryMiB: 4096 })
    : await startControllerContainer(lab);
  const vms = [controller, worker].filter((machine) => "cutPower" in machine);
  const images = serveImageBundle(lab);
  const documents = new Map<string, NodeFields>();
  const documentOf = (name: string): NodeFields => documents.get(name) ?? {};

  async function bringIntoService(machine: SiteMachine, document: NodeFields): Promise<void> {
    documents.set(machine.name, document);
    await operator.enroll(machine, machine.name, SLOW_MS, JSON.stringify(document));
    await vms.find((each) => each === machine)?.waitForShell();
    await operator.waitInService(machine.name, SLOW_MS);
  }

  await bringIntoService(controller, {
    role: "controller+worker",
    ...buildSharedFields(CONTROLLER, WORKER),
    ...(hasKvm
      ? { node: { name: controller.name }, ...images }
      : { node: { name: controller.name, ...getContainerNodeFields("controller+worker") } }),
  });
  if (!("cutPower" in controller)) {
    const ends = { local: meshAddress(CONTROLLER), remote: meshAddress(WORKER), podCidr: WORKER_POD_CIDR };
    const tunnel = await startUserspaceIpip(controller, ends);
    lab.onClose(() => tunnel.kill());
  }
  const token = await operator.must(["join-token", controller.name, "--role", "worker", "--expiry", "1h"]);
  const recipients = (await operator.must(["backup", "key"])).match(/age1\w+/);
  await bringIntoService(worker, {
    role: "worker",
    ...buildSharedFields(WORKER, CONTROLLER),
    ...images,
    node: { name: worker.name },
    join: { token: token.trim() },
    raid: [{ name: "data", level: 1, devices: [{ serial: "data-a" }, { serial: "data-b" }], mountPoint: "/srv/data" }],
    disks: [{ name: "backups", device: { serial: "backups" }, mountPoint: "/srv/backups" }],
    backup: { enabled: true, recipients, volumes: { path: "/srv/backups/volumes", maxPauseSeconds: 120 } },
  });

  return {
    lab,
    controller,
    worker,
    vms,
    kubectl: (args, stdin = "") =>
      controller.shell.must(`k0s kubectl ${args.map(shellQuote).join(" ")} <<'END'\n${stdin}\nEND`, SLOW_MS),
    documentOf,
    async apply(name, fields) {
      documents.set(name, { ...documentOf(name), ...fields });
      await Bun.write(join(operator.directory, "next.yaml"), JSON.stringify(documentOf(name)));
      await operator.must(["apply", name, "--file", "next.yaml", "--yes"], SLOW_MS);
    },
  };
}
