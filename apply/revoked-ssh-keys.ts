/**
 * Keeps revoked SSH keys out of a node. An apply leaves out those that it would add. A first boot may learn of a
 * revocation only after it has taken its document, so sshd also gets a list of the document's keys that it must refuse.
 */
import { formatSshScope, isSshKeyEntry, listSshRevocations } from "../api/revoked-keys.ts";
import {
  type SshKey,
  formatSshKey,
  includesSshKey,
  sshKeysInDocument,
  withSshKeysRemoved,
} from "../config/edit/ssh-keys.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../config/load.ts";
import type { AppError } from "../lib/core/app-error.ts";
import type { Finding } from "../lib/core/finding.ts";
import type { NodePaths } from "../lib/core/paths.ts";
import type { Host } from "../lib/core/ports.ts";
import { type Result, ok } from "../lib/core/result.ts";
import { SSH_UNIT } from "../provision/parts/set-services.ts";
import type { NodeStateStore } from "../state/open.ts";

type State = Pick<NodeStateStore, "claim" | "baseline" | "documents">;

/** The image's sshd_config names this file. */
export const revokedSshKeysPath = (stateDir: string): string => `${stateDir}/ssh/revoked_keys`;

function findRevokedKeys(state: State, text: string): readonly SshKey[] {
  const entries = state.claim.revoked().filter(isSshKeyEntry);
  const document = entries.length > 0 && parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).document;
  if (!document) return [];
  const scope = formatSshScope(document.cluster.name, state.baseline.get()?.hostname ?? document.node.name ?? "");
  const revoked = new Set(listSshRevocations(entries, scope).map(({ fingerprint }) => fingerprint));
  return sshKeysInDocument(text).filter(({ fingerprint }) => revoked.has(fingerprint));
}

/** Returns the document without the revoked keys that it would add, and a warning for each revoked key that it names. */
export function withoutRevokedSshKeys(
  state: State,
  text: string,
): Result<{ readonly text: string; readonly warnings: readonly Finding[] }, AppError> {
  const revoked = findRevokedKeys(state, text);
  if (revoked.length === 0) return ok({ text, warnings: [] });
  // Dropping a key that the node runs would make an unchanged file differ from the node that it has just created.
  const running = sshKeysInDocument(state.baseline.get()?.document.text ?? "");
  const added = revoked.filter((key) => !includesSshKey(running, key));
  const edited = added.length === 0 ? ok(text) : withSshKeysRemoved(text, added);
  if (!edited.ok) {
    const message = `access.ssh has a revoked key: ${added.map(formatSshKey).join(", ")}`;
    return { ok: false, error: { code: edited.error.code, message, hint: HINT } };
  }
  const warnings = revoked.map((key): Finding => ({
    severity: "warning",
    code: "revoked-key",
    path: "access.ssh",
    message: `the key ${formatSshKey(key)} is revoked, and cannot log in`,
    hint: HINT,
  }));
  return ok({ text: edited.value, warnings });
}

const HINT = "remove it from your file, or readmit it with `cctl access ssh add`";

/** Rewrites sshd's list of revoked keys, and ends all sessions if the list gains a key that may have been in use. */
export async function syncRevokedSshKeys({
  host,
  state,
  paths,
}: {
  readonly host: Host;
  readonly state: State;
  readonly paths: Pick<NodePaths, "stateDir">;
}): Promise<Result<void, AppError>> {
  if (!state.claim.revoked().some(isSshKeyEntry)) return ok(undefined);
  const text = (state.baseline.get()?.document ?? state.documents.latest())?.text ?? "";
  const lines = findRevokedKeys(state, text).map(({ line }) => `${line}\n`);
  const path = revokedSshKeysPath(paths.stateDir);
  const read = await host.files.readText(path);
  const old = read.ok ? read.value : "";
  if (old === lines.join("")) return ok(undefined);
  const created = await host.files.mkdir(`${paths.stateDir}/ssh`, { mode: 0o700 });
  const written = created.ok ? await host.files.write(path, lines.join(""), { mode: 0o600 }) : created;
  if (!written.ok || lines.every((line) => old.includes(line))) return written;
  const unit = await host.systemd.status(SSH_UNIT);
  if (!unit.ok || unit.value.activeState !== "active") return ok(undefined);
  const stopped = await host.systemd.stop(SSH_UNIT);
  // The unit is ordered after the daemon, which may still be starting.
  return stopped.ok ? host.systemd.start(SSH_UNIT, { noBlock: true }) : stopped;
}
