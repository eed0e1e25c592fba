/** Reads which SSH keys are revoked on a node, and builds the entries that revoke or readmit keys. */
import { type SshKeyEntry, formatSshScope, listSshRevocations, toSshKeyEntry } from "../../../api/revoked-keys.ts";
import { type SshKey, formatSshKey } from "../../../config/edit/ssh-keys.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import type { NodeClient } from "../../client/client.ts";
import { findManagedNodes } from "../../store/managed-nodes.ts";
import { listCurrentPinnedNodes } from "../../store/pins.ts";
import type { CertificateLedgerEntry } from "../../store/revocation-model.ts";

export interface NodeRevocations {
  readonly cluster: string;
  readonly hostname: string;
  readonly revocations: readonly SshKeyEntry[];
}

export async function fetchNodeRevocations(client: NodeClient): Promise<Result<NodeRevocations, AppError>> {
  const status = await client.get("/v1/node");
  if (!status.ok) return status;
  const { cluster = "", hostname } = status.value.json;
  const listed = await client.get("/v1/ca/revoked");
  if (!listed.ok) return listed;
  const revocations = listSshRevocations(listed.value.json.revoked, formatSshScope(cluster, hostname));
  return ok({ cluster, hostname, revocations });
}

export const isRevokedOn = ({ revocations }: NodeRevocations, key: SshKey): boolean =>
  revocations.some(({ fingerprint }) => fingerprint === key.fingerprint);

type ChangedNode = NodeRevocations & { readonly client: NodeClient; readonly keys: readonly SshKey[] };

/** Naming every known node, or every machine of a cluster file, also covers the machines that join them later. */
export async function findScopes(
  context: CctlContext,
  nodes: readonly ChangedNode[],
  targets: readonly { readonly fingerprint: string }[],
): Promise<Result<readonly string[], AppError>> {
  const known = await context.store.nodes();
  if (!known.ok) return known;
  const pins = listCurrentPinnedNodes(known.value);
  const named = pins.filter((pin) => targets.some(({ fingerprint }) => fingerprint === pin.fingerprint));
  if (named.length === pins.length) return ok([formatSshScope()]);
  const managed = await findManagedNodes(context, named);
  if (!managed.ok) return managed;
  const scopes = nodes.map(({ client, cluster, hostname }) => {
    const record = managed.value.find(({ pin }) => pin.fingerprint === client.pin.fingerprint)?.record;
    const names = managed.value.flatMap((one) => (one.record === record ? one.name : []));
    const isWholeCluster = record !== undefined && Object.keys(record.machines).every((name) => names.includes(name));
    return isWholeCluster ? formatSshScope(cluster) : formatSshScope(cluster, hostname);
  });
  return ok([...new Set(scopes)]);
}

const listKeys = (nodes: readonly ChangedNode[]): readonly SshKey[] => [
  ...new Map(nodes.flatMap(({ keys }) => keys.map((key) => [key.fingerprint, key] as const))).values(),
];

export const buildRevocations = (
  { random }: CctlContext,
  nodes: readonly ChangedNode[],
  scopes: readonly string[],
): readonly CertificateLedgerEntry[] =>
  listKeys(nodes).flatMap((key) => {
    const serial = Buffer.from(random.bytes(16)).toString("hex");
    return scopes.map((scope) => ({
      ...toSshKeyEntry({ action: "revoked", fingerprint: key.fingerprint, scope, serial }),
      name: `SSH key ${formatSshKey(key)}`,
    }));
  });

export const buildReadmissions = (
  nodes: readonly ChangedNode[],
  scopes: readonly string[],
): readonly CertificateLedgerEntry[] =>
  listKeys(nodes).flatMap((key) => {
    const { fingerprint } = key;
    const lifted = nodes.flatMap(({ revocations }) => revocations.filter((one) => one.fingerprint === fingerprint));
    return [...new Set(lifted.map(({ serial }) => serial))].flatMap((serial) =>
      scopes.map((scope) => ({
        ...toSshKeyEntry({ action: "readmitted", fingerprint, scope, serial }),
        name: `SSH key ${formatSshKey(key)} (since readmitted)`,
      })),
    );
  });
