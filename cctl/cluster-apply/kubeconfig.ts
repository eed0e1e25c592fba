/** Writes the cluster's kubeconfig without losing the content of an existing file. */
import type { KubeconfigAnswer } from "../../api/wire.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { createNodeClient } from "../client/client.ts";
import { escapeControlChars } from "../output/printable.ts";
import { checkKubeconfigCredentials } from "./kubeconfig-credentials.ts";
import { type ClusterPlan, isController } from "./model.ts";
import type { ApplySession } from "./session.ts";

/** Keeps an existing file that can log in to this cluster. Any other file is copied to FILE.old first. */
export async function writeKubeconfig(
  session: ApplySession,
  plan: ClusterPlan,
  path: string,
): Promise<Result<unknown, AppError>> {
  const { files, io, clock } = session.context;
  const fetched = await fetchKubeconfig(session, plan);
  if (!fetched.ok) return fetched;
  const { kubeconfig, warnings } = fetched.value;
  const existing = await files.readText(path);
  if (!existing.ok && existing.error.code !== "ENOENT") return existing;
  const status = existing.ok && checkKubeconfigCredentials(existing.value, readAuthority(kubeconfig), clock.nowMs());
  if (status === "usable" || (existing.ok && existing.value === kubeconfig)) return ok(undefined);
  const reason = status === "expired" ? "had an expired certificate" : "had no credentials for this cluster";
  for (let number = 1; existing.ok; number += 1) {
    const backup = `${path}.old${number === 1 ? "" : number}`;
    const kept = await files.write(backup, existing.value, { mode: 0o600, isNew: true });
    if (!kept.ok && kept.error.code === "EEXIST") continue;
    if (!kept.ok) return kept;
    io.err(`cctl: note: ${path} ${reason}; its content is now in ${backup}\n`);
    break;
  }
  for (const warning of warnings) io.err(`cctl: warning: ${escapeControlChars(warning)}\n`);
  return files.write(path, kubeconfig, { mode: 0o600 });
}

const readAuthority = (kubeconfig: string): string =>
  /certificate-authority-data: *([\w+/=]+)/.exec(kubeconfig)?.[1] ?? "";

async function fetchKubeconfig(
  { context }: ApplySession,
  { machines }: ClusterPlan,
): Promise<Result<KubeconfigAnswer, AppError>> {
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  let cause = appError("not-in-service", "no controller is in service");
  for (const { pin, machine } of machines.filter(isController)) {
    // A machine may have taken another address during its first boot.
    const named = pins.value.find(({ fingerprint, name }) => fingerprint === pin.fingerprint && name !== undefined);
    const client = await createNodeClient(context, (named ?? pin).address);
    if (!client.ok) {
      cause = client.error;
      continue;
    }
    const response = await client.value.get("/v1/kubeconfig");
    if (!response.ok) {
      cause = response.error;
      continue;
    }
    const answer = response.value.json;
    const { kubeconfig } = answer;
    if (checkKubeconfigCredentials(kubeconfig, readAuthority(kubeconfig), context.clock.nowMs()) !== "expired")
      return ok(answer);
    cause = appError("kubeconfig", `the admin certificate of ${machine.name} has expired`, {
      hint: `check this computer's clock; k0s renews the certificate when it starts: cctl restart ${client.value.name} k0scontroller`,
    });
  }
  return fail(cause.code, "all machines match the file, but no controller returned a working kubeconfig", { cause });
}
