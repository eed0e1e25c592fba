/** Writes the cluster's kubeconfig without losing a file that belongs to another cluster. */
import type { KubeconfigAnswer } from "../../api/wire.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { createNodeClient } from "../client/client.ts";
import { escapeControlChars } from "../output/printable.ts";
import { type ClusterPlan, isController } from "./model.ts";
import type { ApplySession } from "./session.ts";

/** Keeps an existing file that already has this cluster's CA. Any other file is renamed to FILE.old first. */
export async function writeKubeconfig(
  session: ApplySession,
  plan: ClusterPlan,
  path: string,
): Promise<Result<unknown, AppError>> {
  const { files, io } = session.context;
  const fetched = await fetchKubeconfig(session, plan);
  if (!fetched.ok) return fetched;
  const { kubeconfig, warnings } = fetched.value;
  const existing = await files.readText(path);
  if (!existing.ok && existing.error.code !== "ENOENT") return existing;
  const authority = /certificate-authority-data: *(\S+)/.exec(kubeconfig)?.[1] ?? kubeconfig;
  if (existing.ok && existing.value.includes(authority)) return ok(undefined);
  for (let number = 1; existing.ok; number += 1) {
    const backup = `${path}.old${number === 1 ? "" : number}`;
    const kept = await files.write(backup, existing.value, { mode: 0o600, isNew: true });
    if (!kept.ok && kept.error.code === "EEXIST") continue;
    if (!kept.ok) return kept;
    io.err(`cctl: note: ${path} was not for this cluster; its content is now in ${backup}\n`);
    break;
  }
  for (const warning of warnings) io.err(`cctl: warning: ${escapeControlChars(warning)}\n`);
  return files.write(path, kubeconfig, { mode: 0o600 });
}

async function fetchKubeconfig(
  { context }: ApplySession,
  { machines }: ClusterPlan,
): Promise<Result<KubeconfigAnswer, AppError>> {
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  let cause = appError("not-in-service", "no controller is in service");
  for (const { pin } of machines.filter(isController)) {
    // A machine may have taken another address during its first boot.
    const named = pins.value.find(({ fingerprint, name }) => fingerprint === pin.fingerprint && name !== undefined);
    const client = await createNodeClient(context, (named ?? pin).address);
    const response = client.ok ? await client.value.get("/v1/kubeconfig") : client;
    if (response.ok) return ok(response.value.json as KubeconfigAnswer);
    cause = response.error;
  }
  return fail(cause.code, "all machines match the file, but no controller returned the kubeconfig", { cause });
}
