/**
 * Selects the files of a backup that are passed to `k0s restore`. At each start, k0s before 1.36.5 creates a directory
 * for each of its own manifest stacks and fills it a few seconds later. Its applier does not wait for that, and prunes
 * every object of a stack that it finds empty: the CNI, kube-proxy, CoreDNS and, on k0s 1.35, all add-ons. None of these
 * directories may therefore be empty when k0s starts on restored data.
 */
import { K0S_ETCD_STACK_NAME, RESERVED_K0S_STACK_NAMES } from "../../../config/values/names.ts";
import { K0S_MANIFESTS_DIR } from "../../../k0s/paths.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Files } from "../../../lib/core/ports.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { runInSequence } from "./run-in-sequence.ts";

/**
 * Returns true for an entry of the k0s archive that should be restored. The name has no leading `./` and no trailing
 * `/`.
 */
export type K0sArchiveEntryFilter = (name: string) => boolean;

/** Keeps the datastore, the certificates and the named stacks. The document's own stacks never come from the backup. */
export const createRestoreEntryFilter =
  (stacks: readonly string[]): K0sArchiveEntryFilter =>
  (name) => {
    const [top = "", stack] = name.split("/");
    if (top === "manifests") return stack === undefined || stacks.includes(stack);
    return top === "pki" || (stack === undefined && top.endsWith(".db"));
  };

/**
 * Also leaves out etcd's CA and its certificates, so that k0s creates new ones. Every `k0s restore` at one address gives
 * etcd the same cluster and member IDs. After a second one, the member would otherwise follow an old leader that
 * reaches it before that leader is fenced.
 */
export const withoutEtcdCertificates =
  (filter: K0sArchiveEntryFilter): K0sArchiveEntryFilter =>
  (name) =>
    filter(name) && !name.startsWith("pki/etcd/") && !name.startsWith("pki/apiserver-etcd-client.");

async function listNames(files: Files, directory: string): Promise<Result<readonly string[], AppError>> {
  const found = await files.stat(directory);
  if (!found.ok) return found;
  return found.value?.kind === "directory" ? files.list(directory) : ok([]);
}

/**
 * Lists k0s's own stacks that have no manifest on this node. A node in service takes only these from a backup, because the
 * others must still match its old data if the restore is rolled back.
 */
export async function listEmptyK0sStacks(files: Files): Promise<Result<readonly string[], AppError>> {
  const empty: string[] = [];
  for (const stack of RESERVED_K0S_STACK_NAMES) {
    const names = await listNames(files, `${K0S_MANIFESTS_DIR}/${stack}`);
    if (!names.ok) return names;
    if (!names.value.some((name) => name.endsWith(".yaml"))) empty.push(stack);
  }
  return ok(empty);
}

/** Lists the stack directories on this node that are neither k0s's own nor among `known`. */
export async function listUnknownManifestStacks(
  files: Files,
  known: readonly string[],
): Promise<Result<readonly string[], AppError>> {
  const names = await listNames(files, K0S_MANIFESTS_DIR);
  const expected = new Set([...known, ...RESERVED_K0S_STACK_NAMES, K0S_ETCD_STACK_NAME]);
  return names.ok ? ok(names.value.filter((name) => !expected.has(name))) : names;
}

/** Removes the stacks that an earlier installation left on a data disk. k0s must be stopped, or it deletes their objects. */
export async function removeManifestStacksExcept(
  files: Files,
  kept: readonly string[],
): Promise<Result<void, AppError>> {
  const names = await listNames(files, K0S_MANIFESTS_DIR);
  if (!names.ok) return names;
  const stale = names.value.filter((name) => !kept.includes(name));
  return runInSequence(stale.map((name) => () => files.remove(`${K0S_MANIFESTS_DIR}/${name}`, { recursive: true })));
}
