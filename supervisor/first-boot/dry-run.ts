/**
 * Prints what a first boot or an installation would do on this machine. It inspects the machine and changes nothing.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { CommandIo } from "../../lib/core/command.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { StepBase } from "../../lib/core/step.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import type { BootstrapServices } from "./bootstrap-services.ts";
import type { ValidatedBootstrapDocument } from "./load-document.ts";
import { listSecretFields } from "../../config/secrets/secrets.ts";
import { formatError } from "../../lib/core/app-error.ts";
import { formatFinding, hasErrors } from "../../lib/core/finding.ts";
import { ok } from "../../lib/core/result.ts";
import { getStepExecutor } from "../../provision/machine/execute.ts";
import { formatPlanSteps } from "../../provision/first-boot/plan.ts";
import { createRestoreExecutors } from "../restore/datastore/first-boot.ts";
import { inspectAndPlanBootstrap } from "./inspect.ts";
import { inspectAndPlanInstall } from "./install.ts";
import { findDateBlocker, findProvisioningBlocker, validateFoundDocument } from "./load-document.ts";
import { formatWarningLine } from "../node/lifecycle/bootstrap-status.ts";

export async function printBootstrapDryRun(services: BootstrapServices, io: CommandIo): Promise<number> {
  const source = await services.findDocument();
  for (const note of source.notes) io.err(`warning: ${note}\n`);
  if (source.kind === "failed") return reportError(io, source.error);
  if (source.kind === "none") {
    io.out("no document found: this node would wait to be claimed and given one\n");
    for (const location of source.looked ?? []) io.out(`  ${location}\n`);
    return 0;
  }
  const quiet = {
    ...services,
    reporter: { ...services.reporter, warn: (text: string) => io.err(`${formatWarningLine(text)}\n`) },
  };
  const obtained = await validateFoundDocument(quiet, source);
  if (!obtained.ok) return reportError(io, obtained.error);
  io.out(`document: ${source.origin} (sha256 ${source.sha256})\n`);
  const dates = await findDateBlocker(services, obtained.value);
  if (dates.ok && dates.value !== undefined) io.out(`${dates.value}\n`);
  return services.boot.mode === "live"
    ? printInstallPlan(services, obtained.value, io)
    : printFirstBootPlan(services, obtained.value, io);
}

async function printFirstBootPlan(
  services: BootstrapServices,
  { document, found }: ValidatedBootstrapDocument,
  io: CommandIo,
): Promise<number> {
  const blockedReason = findProvisioningBlocker(services, { document, found });
  if (blockedReason !== undefined) io.out(`before the first step: ${blockedReason}\n`);
  const planned = await inspectAndPlanBootstrap(services, document, found.sha256, listSecretFields(document), {
    isDry: true,
  });
  if (!planned.ok) return reportError(io, planned.error);
  const { plan } = planned.value;
  // These executors are never run. They are only asked for their command lines.
  const executors = services.executors({
    clockFloor: async () => ({ imageMs: 0 }),
    clockConfirmed: () => undefined,
    waitForRemote: async (attempt) => ok(await attempt()),
    warn: () => undefined,
    document,
    secretSources: new Map(),
    checkSecret: () => ok(undefined),
    noteSecret: () => undefined,
    hasK0sConsent: false,
    inheritFromToken: async () => ok(undefined),
    inheritSettings: () => true,
    secrets: new Map(),
    baseline: { isRecorded: () => false, record: () => ok(undefined) },
    recordMarker: () => undefined,
    handover: { record: () => undefined, setStackAside: async () => ok(undefined), isSetAside: () => false },
  });
  const all = { ...executors, ...createRestoreExecutors(services, document, () => undefined) };
  return printPlan(io, plan.findings, plan.steps, (step) => getStepExecutor(all, step).argv(step), plan.rendered.files);
}

async function printInstallPlan(
  services: BootstrapServices,
  obtained: ValidatedBootstrapDocument,
  io: CommandIo,
): Promise<number> {
  if (obtained.document.install === undefined) {
    io.out("the document has no install section, and a live system cannot run as a node\n");
    return 0;
  }
  const planned = await inspectAndPlanInstall(services, obtained);
  if (!planned.ok) return reportError(io, planned.error);
  const alwaysComplete = async () => ok(true);
  const executors = services.installExecutors({ isComplete: alwaysComplete, copy: async () => ok(undefined) });
  const { findings, steps } = planned.value;
  return printPlan(io, findings, steps, (step) => getStepExecutor(executors, step).argv(step), []);
}

function printPlan<S extends StepBase>(
  io: CommandIo,
  findings: readonly Finding[],
  steps: readonly S[],
  argvOf: (step: S) => readonly (readonly string[])[],
  files: readonly RenderedFile[],
): number {
  for (const finding of findings) io.err(`${formatFinding(finding)}\n`);
  if (hasErrors(findings)) return 1;
  io.out(`\nplan:\n${formatPlanSteps(steps, argvOf)}`);
  for (const file of files) {
    io.out(`\n--- ${file.path} (${file.mode.toString(8)})\n${file.content}`);
    if (!file.content.endsWith("\n")) io.out("\n");
  }
  return 0;
}

function reportError(io: CommandIo, error: AppError): number {
  io.err(`corium: ${formatError(error)}\n`);
  return 1;
}
