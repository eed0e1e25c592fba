/** Finds the files that arguments in `k0s.patch` name, and that no document, join or restore is sure to create. */
import { listPatchArguments, type PatchArgument } from "../config/kubernetes/patch-arguments.ts";
import { formatDocumentPath } from "../config/path.ts";
import type { Finding } from "../lib/core/finding.ts";
import { API_SERVER_TRUST_FILE, K0S_DATA_DIR } from "./paths.ts";

const INPUT_FILE_ARGUMENT = /(?<!log-)file$|(?:config|cert|certificate|key|authority)$/;

/** The files of the image and of the kernel, and those that k0s creates on every controller. */
const MANAGED_FILE = new RegExp(
  `^(?:/usr/|/etc/ssl/|/dev/|${K0S_DATA_DIR}/pki/(?:(?:etcd/)?(?:ca|server|peer)|sa|front-proxy-(?:ca|client)|apiserver-(?:etcd|kubelet)-client|admin|ccm|scheduler)\\.(?:crt|key|pub|conf)$)`,
);

function listUnmanagedFiles({ name, value }: PatchArgument): readonly string[] {
  if (typeof value !== "string" || !INPUT_FILE_ARGUMENT.test(name.replaceAll("_", "-"))) return [];
  const isPath = (text: string): boolean => text.startsWith("/") || (name.endsWith("file") && text !== "");
  return value.split(",").filter((path) => isPath(path) && !MANAGED_FILE.test(path) && path !== API_SERVER_TRUST_FILE);
}

export const listUnmanagedPatchFiles = (patch: unknown): readonly string[] => [
  ...new Set(listPatchArguments(patch).flatMap(listUnmanagedFiles)),
];

/** An image or a backup can bring a file to these places. Nothing brings one to a data or a temporary directory. */
const mayBeProvided = (file: string): boolean =>
  file.startsWith(`${K0S_DATA_DIR}/pki/`) || /^\/(?!(?:var|run|tmp)\/)/.test(file);

function hintFor({ name }: PatchArgument): string {
  if (name === "encryption-provider-config")
    return `use kubernetes.encryptSecrets instead, or put the file in ${K0S_DATA_DIR}/pki and keep a copy, because no Secret in a backup can be read without it`;
  if (name === "audit-policy-file") return "use kubernetes.audit instead, or put the file in your image";
  if (name === "oidc-ca-file") return "put the CA in trust.certificates instead";
  return `put the file in your image, or in ${K0S_DATA_DIR}/pki of each controller and keep a copy`;
}

export const lintPatchFiles = (patch: unknown): readonly Finding[] =>
  listPatchArguments(patch).flatMap((argument) =>
    listUnmanagedFiles(argument).map((file) => ({
      severity: mayBeProvided(file) ? "warning" : "error",
      code: "unmanaged-file",
      path: formatDocumentPath(argument.field),
      message: `Corium does not manage ${file}, so it can be missing after a reboot, a join or a restore, and Kubernetes then does not start`,
      hint: hintFor(argument),
    })),
  );
