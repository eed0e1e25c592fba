/** The kubelet's kubeconfig is always in k0s's directory. The certificates that it names are in the kubelet's own. */
import {
  K0S_KUBELET_DIRECTORY,
  KUBELET_DIRECTORIES,
  type KubeletDirectory,
} from "../config/kubernetes/kubelet-directory.ts";
import type { AppError } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { KUBELET_KUBECONFIG_PATH, kubeletCertificatePath } from "./paths.ts";

const findNamedDirectory = (kubeconfig: string): KubeletDirectory | undefined =>
  KUBELET_DIRECTORIES.find((directory) => kubeconfig.includes(kubeletCertificatePath(directory, "client")));

/** Returns the directory whose certificates the kubelet uses, or the default one if it has no kubeconfig. */
export async function readKubeletDirectory({ files }: Host): Promise<KubeletDirectory> {
  const kubeconfig = await files.readText(KUBELET_KUBECONFIG_PATH);
  return findNamedDirectory(kubeconfig.ok ? kubeconfig.value : "") ?? K0S_KUBELET_DIRECTORY;
}

/**
 * Removes a kubeconfig without its certificate, and certificates without their kubeconfig. A reset or a new system disk
 * leaves only the half that is on a data disk. k0s requests no certificate while the kubeconfig exists, and the kubelet
 * would keep the serving certificate of an earlier cluster.
 */
export async function removeOrphanedKubeletCredentials(
  { files }: Host,
  directory: string,
): Promise<Result<void, AppError>> {
  const kubeconfig = await files.readText(KUBELET_KUBECONFIG_PATH);
  if (!kubeconfig.ok && kubeconfig.error.code !== "ENOENT") return kubeconfig;
  if (kubeconfig.ok) {
    const named = findNamedDirectory(kubeconfig.value);
    if (named === undefined) return ok(undefined);
    const certificate = await files.stat(kubeletCertificatePath(named, "client"));
    if (!certificate.ok) return certificate;
    if (named === directory && certificate.value !== null) return ok(undefined);
    const removed = await files.remove(KUBELET_KUBECONFIG_PATH);
    if (!removed.ok) return removed;
  }
  const certificates = await files.stat(`${directory}/pki`);
  if (!certificates.ok) return certificates;
  return certificates.value === null ? ok(undefined) : files.remove(`${directory}/pki`, { recursive: true });
}
