/** The kubelet's root directory that k0s uses unless it is given another. */
export const K0S_KUBELET_DIRECTORY = "/var/lib/k0s/kubelet";

/** The kubelet's root directory in upstream Kubernetes, which most CSI drivers expect. */
export const STANDARD_KUBELET_DIRECTORY = "/var/lib/kubelet";

export const KUBELET_DIRECTORIES = [K0S_KUBELET_DIRECTORY, STANDARD_KUBELET_DIRECTORY] as const;

export type KubeletDirectory = (typeof KUBELET_DIRECTORIES)[number];

export const kubeletDirectoryOf = (
  document: { readonly cluster: { readonly kubeletDirectory?: KubeletDirectory } } | undefined,
): KubeletDirectory => document?.cluster.kubeletDirectory ?? K0S_KUBELET_DIRECTORY;
