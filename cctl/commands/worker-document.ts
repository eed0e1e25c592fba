/** Derives a new worker's document from a controller's. These functions are pure. */
import { deviceComparisonKey, formatDeviceRef } from "../../config/values/device.ts";
import type { DeviceRef, DeviceSelector, Document, SecretSource } from "../../config/document.ts";
import {
  isSecretName,
  listReferencedSecretFiles,
  secretFilePath,
  secretNameFromPath,
} from "../../config/secrets/secret-files.ts";
import { isSingleAddress } from "../../config/kubernetes/node-addresses.ts";
import { selectWorkerPatch } from "../../config/kubernetes/worker-patch.ts";
import { listVolumesMountPoints } from "../../k0s/volumes/model.ts";
import { checkDocumentOffline } from "../../offline/check-document.ts";

export interface WorkerSettings {
  readonly name?: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly kubeletDirectory?: string | undefined;
  /** The disk that the operator named. It is validated as part of the document. */
  readonly installDisk?: string | Readonly<Record<string, string>>;
}

/** Builds a worker's document from the settings that it shares with the cluster and with the controller's site. */
export function buildWorkerDocument(controller: Document, settings: WorkerSettings, join: object): unknown {
  const { cluster, network, dns, time, trust, proxy, registries } = controller;
  const { name, labels, installDisk } = settings;
  const defaults = checkDocumentOffline("role: controller\n", { file: "", nowMs: 0 }).document?.network;
  const ranges = (["podCIDR", "serviceCIDR", "cni"] as const).filter((key) => network[key] !== defaults?.[key]);
  const hasLabels = Object.keys(labels).length > 0;
  const images = (controller.images ?? []).filter(({ url }) => url !== undefined);
  const patch = selectWorkerPatch(controller.k0s.patch);
  // Only subnets can hold for another machine.
  const addresses = controller.node.addresses?.some(isSingleAddress) === true ? undefined : controller.node.addresses;
  const node = { name, addresses, labels: hasLabels ? labels : undefined };
  // The YAML writer omits undefined values.
  return {
    role: "worker",
    cluster: { name: cluster.name, endpoint: cluster.endpoint, kubeletDirectory: settings.kubeletDirectory },
    network: ranges.length === 0 ? undefined : Object.fromEntries(ranges.map((key) => [key, network[key]])),
    node: Object.values(node).every((value) => value === undefined) ? undefined : node,
    install: installDisk === undefined ? generalizeInstall(controller) : { disk: installDisk },
    volumes: controller.volumes && { path: controller.volumes.path },
    dns,
    time,
    trust,
    proxy: proxy && withPasswordInFile(proxy, "proxy-password"),
    registries: registries?.map((registry, index) => {
      const secretName = `registry-${registry.host.replace(":", "_")}`;
      return withPasswordInFile(registry, isSecretName(secretName) ? secretName : `registry-${index + 1}`);
    }),
    images: images.length === 0 ? undefined : images,
    join,
    k0s: patch === undefined ? undefined : { patch },
  };
}

/**
 * Makes a login read its password from a file that cctl can send. An inline password must not be copied, a URL may
 * itself be a secret or work only once, and a file elsewhere exists only on the controller.
 */
function withPasswordInFile(
  login: { readonly password?: string; readonly passwordFrom?: SecretSource },
  secretName: string,
): object {
  const { password, passwordFrom, ...rest } = login;
  if (password === undefined && passwordFrom === undefined) return rest;
  return {
    ...rest,
    passwordFrom: { file: secretFilePath(secretNameFromPath(passwordFrom?.file ?? "") ?? secretName) },
  };
}

/** Returns the parts of `install` that can hold for another machine. Consent to erase a disk is never one of them. */
function generalizeInstall({ install }: Document): object | undefined {
  const [disk, mirror] = [generalizeDiskRef(install?.disk), generalizeDiskRef(install?.mirror)];
  if (disk === undefined) return undefined;
  // Two disks that differ only by serial would both match.
  if (mirror !== undefined && deviceComparisonKey(mirror) === deviceComparisonKey(disk)) return undefined;
  return { disk, mirror };
}

function generalizeDiskRef(ref: DeviceRef | undefined): DeviceSelector | undefined {
  if (ref === undefined || typeof ref === "string") return undefined;
  const { serial: _serial, wwn: _wwn, ...properties } = ref;
  return Object.keys(properties).length === 0 ? undefined : properties;
}

/** Lists what the operator must check or supply before giving the document to the worker. */
export function listWorkerNotices(controller: Document, worker: Document, settings: WorkerSettings): readonly string[] {
  const localBundles = (controller.images ?? []).filter(({ url }) => url === undefined).map(({ name }) => name);
  return [
    ...(settings.installDisk === undefined ? [describeInstall(controller, worker)] : []),
    ...listReferencedSecretFiles(worker).map(
      ({ name, field }) => `the worker needs a secret for ${field}: enroll it with --secret ${name}=FILE`,
    ),
    ...localBundles.map(
      (name) => `the image bundle ${name} has no url and was left out: add it if the worker needs it`,
    ),
    ...listVolumesMountPoints(controller).map(
      (point) =>
        `the worker stores volumes on its system disk, unless you add a disk, array or encrypted volume at ${point}`,
    ),
    ...(controller.backup?.volumes === undefined
      ? []
      : ["the controller backs up its volumes, but the worker will not: add backup.volumes to the worker's document"]),
    ...(controller.wireguard.some(({ nodeAddress }) => nodeAddress)
      ? [
          "the controllers are reached over WireGuard: add a wireguard block to the worker's document, and add the worker as a peer on the controllers",
        ]
      : []),
  ];
}

function describeInstall(controller: Document, { install }: Document): string {
  if (install === undefined)
    return "the document has no install section, so a machine that runs from the ISO will not install; to name its disk, pass --install-disk, such as --install-disk type=nvme";
  const mirror =
    install.mirror !== undefined
      ? `, mirrored to ${formatDeviceRef(install.mirror)}`
      : controller.install?.mirror === undefined
        ? ""
        : ", without the controller's mirror";
  return `the worker installs to the blank disk that matches ${formatDeviceRef(install.disk)}${mirror}; to name another, pass --install-disk`;
}
