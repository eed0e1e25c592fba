/** Renders the manifest of local-path-provisioner and its StorageClass. */
import type { Document, ManifestStack } from "../../config/document.ts";
import { DEFAULT_VOLUME_IMAGES } from "../../config/schema/volumes.ts";
import { formatPortableYaml } from "../yaml.ts";
import { resolveManifestStacks, type SecretContents } from "../../config/secrets/secret-content.ts";
import { NEW_VOLUME_POLICY } from "./keep/render.ts";
import {
  DELETED_VOLUMES_NAME,
  PROVISIONER_NAMESPACE as NAMESPACE,
  VOLUMES_PROVISIONER,
  VOLUMES_STORAGE_CLASS,
} from "./model.ts";

/** The name of a stack under `manifests` cannot contain an underscore, so it never collides with this one. */
export const VOLUMES_STACK = "corium_volumes";

const NAME = "local-path-provisioner";
const RBAC_GROUP = "rbac.authorization.k8s.io";
const READ_VERBS = ["get", "list", "watch"];

/** The directory is flushed, because the kubelet could never mount a volume whose directory a power loss has undone. */
const SETUP_SCRIPT = `set -eu
mkdir -m 0777 -p "$VOL_DIR"
sync "$VOL_DIR" "\${VOL_DIR%/*}"
`;

/**
 * The data is only moved aside, and the node erases it later (docs/adr/0421-deleted-volumes.md). A disk that is too full
 * even for that is freed at once. The directory is then renamed first, so that a half-deleted one is not taken for a volume.
 */
const TEARDOWN_SCRIPT = `set -eu
parent=\${VOL_DIR%/*}
name=\${VOL_DIR##*/}
erasing="$parent/.deleted-\${name%%_*}"
if [ -e "$VOL_DIR" ] && ! rmdir "$VOL_DIR" 2>/dev/null; then
  uuid=$(cat /proc/sys/kernel/random/uuid)
  deleted="$parent/${DELETED_VOLUMES_NAME}"
  kept="$deleted/\${uuid%%-*}"
  if error=$(exec 2>&1; mkdir -m 0700 -p "$deleted" && mkdir -m 0700 "$kept" && mv "$VOL_DIR" "$kept/"); then
    sync "$kept" "$deleted" "$parent"
  else
    echo "$error" >&2
    case "$error" in *"No space left on device") mv "$VOL_DIR" "$erasing" ;; *) exit 1 ;; esac
  fi
fi
rm -rf "$erasing"
`;

function buildRoleWithBinding(
  kind: "Role" | "ClusterRole",
  metadata: { readonly name: string; readonly namespace?: string },
  rules: readonly object[],
): readonly object[] {
  const apiVersion = `${RBAC_GROUP}/v1`;
  const roleRef = { apiGroup: RBAC_GROUP, kind, name: metadata.name };
  const subjects = [{ kind: "ServiceAccount", name: NAME, namespace: NAMESPACE }];
  return [
    { apiVersion, kind, metadata, rules },
    { apiVersion, kind: `${kind}Binding`, metadata, roleRef, subjects },
  ];
}

const buildAccessObjects = (): readonly object[] => [
  {
    apiVersion: "v1",
    kind: "Namespace",
    // The helper pods mount a directory of the host.
    metadata: { name: NAMESPACE, labels: { "pod-security.kubernetes.io/enforce": "privileged" } },
  },
  { apiVersion: "v1", kind: "ServiceAccount", metadata: { name: NAME, namespace: NAMESPACE } },
  ...buildRoleWithBinding("Role", { name: NAME, namespace: NAMESPACE }, [
    { apiGroups: [""], resources: ["pods"], verbs: [...READ_VERBS, "create", "delete"] },
    { apiGroups: [""], resources: ["configmaps", "pods/log"], verbs: READ_VERBS },
  ]),
  ...buildRoleWithBinding("ClusterRole", { name: NAMESPACE }, [
    { apiGroups: [""], resources: ["nodes"], verbs: READ_VERBS },
    // The provisioner updates a claim to have it scheduled again when its chosen node is gone.
    { apiGroups: [""], resources: ["persistentvolumeclaims"], verbs: [...READ_VERBS, "update"] },
    {
      apiGroups: [""],
      resources: ["persistentvolumes"],
      verbs: [...READ_VERBS, "create", "patch", "update", "delete"],
    },
    { apiGroups: [""], resources: ["events"], verbs: ["create", "patch"] },
    { apiGroups: ["storage.k8s.io"], resources: ["storageclasses"], verbs: READ_VERBS },
  ]),
];

function buildHelperConfig(image: string): object {
  const pod = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "helper" },
    spec: {
      // Deleting a volume must work on a node whose disk is full.
      priorityClassName: "system-node-critical",
      tolerations: [{ operator: "Exists" }],
      automountServiceAccountToken: false,
      // The provisioner copies the log of the container with this name into its own.
      containers: [{ name: "helper-pod", image, imagePullPolicy: "IfNotPresent" }],
    },
  };
  return {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name: NAME, namespace: NAMESPACE },
    data: { setup: SETUP_SCRIPT, teardown: TEARDOWN_SCRIPT, "helperPod.yaml": formatPortableYaml(pod) },
  };
}

/** The path and the helper image are arguments, so that a change of either replaces the pod. */
function buildDeployment(path: string, images: { readonly provisioner: string; readonly helper: string }): object {
  const labels = { "app.kubernetes.io/name": NAME };
  const config = { nodePathMap: [{ node: "DEFAULT_PATH_FOR_NON_LISTED_NODES", paths: [path] }] };
  const container = {
    name: NAME,
    image: images.provisioner,
    imagePullPolicy: "IfNotPresent",
    command: [
      NAME,
      "start",
      `--config=${JSON.stringify(config)}`,
      `--helper-image=${images.helper}`,
      `--provisioner-name=${VOLUMES_PROVISIONER}`,
      `--namespace=${NAMESPACE}`,
      `--configmap-name=${NAME}`,
      `--service-account-name=${NAME}`,
      // With 0, it never gives up on a node that is off or lacks the helper image.
      "--provisioning-retry-count=0",
      "--deletion-retry-count=0",
    ],
    resources: { requests: { cpu: "10m", memory: "32Mi" } },
    securityContext: {
      runAsNonRoot: true,
      runAsUser: 65_534,
      allowPrivilegeEscalation: false,
      readOnlyRootFilesystem: true,
      capabilities: { drop: ["ALL"] },
    },
  };
  const spec = {
    serviceAccountName: NAME,
    priorityClassName: "system-cluster-critical",
    nodeSelector: { "kubernetes.io/os": "linux" },
    tolerations: [
      "node-role.kubernetes.io/control-plane",
      "node.kubernetes.io/disk-pressure",
      "CriticalAddonsOnly",
    ].map((key) => ({ key, operator: "Exists" })),
    // The provisioner keeps no state, so it need not delay a shutdown.
    terminationGracePeriodSeconds: 2,
    containers: [container],
  };
  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: NAME, namespace: NAMESPACE },
    spec: {
      replicas: 1,
      // The provisioner has no leader election.
      strategy: { type: "Recreate" },
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec },
    },
  };
}

/** Unlike a `hostPath` volume, a `local` one is not mounted while its directory is missing, so no pod starts empty. */
const STORAGE_CLASS = {
  apiVersion: "storage.k8s.io/v1",
  kind: "StorageClass",
  metadata: {
    name: VOLUMES_STORAGE_CLASS,
    annotations: { "storageclass.kubernetes.io/is-default-class": "true", defaultVolumeType: "local" },
  },
  provisioner: VOLUMES_PROVISIONER,
  volumeBindingMode: "WaitForFirstConsumer",
  reclaimPolicy: "Delete",
  // A claim's size is not enforced, but without this, a larger one would fail the whole upgrade of its chart.
  allowVolumeExpansion: true,
};

/** Returns every stack that the document has k0s apply: those under `manifests`, and the one for `volumes`. */
export function listManifestStacks(
  document: Document | undefined,
  contents?: SecretContents,
): readonly ManifestStack[] {
  const stacks = document === undefined ? [] : resolveManifestStacks(document, contents);
  if (document?.volumes === undefined || document.role === "worker") return stacks;
  const images = { ...DEFAULT_VOLUME_IMAGES, ...document.volumes.images };
  const objects = [
    ...buildAccessObjects(),
    buildHelperConfig(images.helper),
    buildDeployment(document.volumes.path, images),
    STORAGE_CLASS,
    ...NEW_VOLUME_POLICY,
  ];
  const content = objects.map((object) => formatPortableYaml(object)).join("---\n");
  return [...stacks, { name: VOLUMES_STACK, files: [{ name: `${NAME}.yaml`, content }] }];
}
