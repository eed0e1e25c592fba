/**
 * Tells what a document would do to a machine that is not in service yet. It runs the planners of the installation and
 * of the first boot, and changes nothing.
 */
import type { FirstBootPlan } from "../../api/wire.ts";
import { describeDataLocations } from "../../config/storage/data-locations.ts";
import type { Document } from "../../config/document.ts";
import { secretNameFromPath } from "../../config/secrets/secret-files.ts";
import { checkResolvedSecret, listSecretFields, type SecretField } from "../../config/secrets/secrets.ts";
import { type AppError, flattenError, formatError } from "../../lib/core/app-error.ts";
import { readImageRelease } from "../../lib/bundle/read-release.ts";
import type { Finding } from "../../lib/core/finding.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import {
  findInstallTargets,
  lintOtherInstallations,
  listDataDisks,
  predictInventoryAfterInstall,
  suggestInstallLine,
} from "../../provision/first-boot/disk-plan.ts";
import type { BootstrapServices } from "./bootstrap-services.ts";
import { inspectAndPlanBootstrap } from "./inspect.ts";
import { inspectAndPlanInstall } from "./install.ts";
import { describeNodeLink } from "./node-link.ts";
import { listPendingLinks } from "../../provision/first-boot/network-wait.ts";
import type { NetworkState } from "../../provision/machine/facts.ts";
import { describeNextRuns } from "../../provision/machine/next-run.ts";
import { createInstallPreflight } from "./installer.ts";
import { DISK_SETTLE_MS } from "./wait-for-disks.ts";
import { listFilesystemSpace } from "../../provision/first-boot/space-plan.ts";
import { readNodeArchitecture } from "../../provision/images/verify.ts";
import { parseJoinToken } from "../../config/values/token.ts";
import { countMinorSteps } from "../../lib/bundle/k0s-change.ts";
import { checkOwnK0sVersion } from "../../provision/first-boot/join/check.ts";
import { peekClusterK0sVersion } from "../../provision/first-boot/join/query.ts";
import type { CheckJoinStep } from "../../provision/first-boot/model.ts";
import type { FirstBootDisk } from "../../api/first-boot.ts";

type PreviewServices = Pick<BootstrapServices, "host" | "state" | "paths" | "version" | "boot" | "readInventory">;
type SecretsByName = Readonly<Record<string, string>>;

export interface PreviewOptions {
  /** Saves several seconds for a caller that needs only the disks. */
  readonly skipsNetworkProbes?: boolean;
  /** The IP and MAC addresses by which the cluster file knows the machine. They select the node's interface. */
  readonly linkHints?: readonly string[];
  readonly hasK0sConsent?: boolean;
}

/** `secrets` are those that come with the document. The plan treats them as stored. */
export type FirstBootPlanner = (
  document: Document,
  secrets: SecretsByName,
  options?: PreviewOptions,
) => Promise<Omit<FirstBootPlan, "disks"> & Pick<Preview, "disks">>;

interface Preview extends Pick<
  FirstBootPlan,
  "availableDisks" | "hiddenDisks" | "installHint" | "network" | "dataLocations" | "space" | "k0s"
> {
  readonly disks: readonly FirstBootDisk[];
  readonly findings: readonly Finding[];
}

export function createFirstBootPlanner(services: PreviewServices): FirstBootPlanner {
  const isLive = services.boot.mode === "live";
  const plan: FirstBootPlanner = async (document, secrets, options = {}) => {
    const willInstall = isLive && document.install !== undefined;
    const previewed = await (willInstall
      ? previewInstall(services, document, secrets, options)
      : isLive
        ? previewAvailableDisks(services)
        : previewBootstrap(services, document, secrets, options));
    const { findings, ...disks } = previewed.ok ? previewed.value : toFailedPreview(previewed.error);
    const k0sImages = document.images && (await readImageRelease(services.host.files))?.k0sImages;
    const nextRuns = await describeNextRuns(services.host, document);
    return {
      isLive,
      willInstall,
      ...disks,
      architecture: await readNodeArchitecture(services.host),
      ...(k0sImages && { k0sImages }),
      ...(nextRuns.length > 0 && { nextRuns }),
      problems: findings.filter(({ severity }) => severity === "error"),
      warnings: findings.filter(({ severity }) => severity === "warning"),
    };
  };
  // A client that has booted the machine asks for a plan at once, when a slow disk may not be there yet.
  return async (document, secrets, options) => {
    const { clock } = services.host;
    const isEarly = clock.monotonicMs() < DISK_SETTLE_MS;
    const first = await plan(document, secrets, options);
    if (!isEarly || !first.problems.some(({ code }) => code === "disk-not-found")) return first;
    await clock.sleep(Math.max(0, DISK_SETTLE_MS - clock.monotonicMs()));
    return plan(document, secrets, options);
  };
}

/** Bootstrap inspects the machine in the same way, so it would fail too. */
function toFailedPreview(error: AppError): Preview {
  const [first = "", ...details] = formatError(error).split("\n");
  const message = `failed to inspect the machine: ${first}`;
  return { disks: [], findings: [{ severity: "error", code: "not-inspected", path: "", message, details }] };
}

async function previewAvailableDisks(services: PreviewServices): Promise<Result<Preview, AppError>> {
  const offers = await createInstallPreflight(services).offers();
  if (!offers.ok) return offers;
  const { disks: availableDisks, hiddenDisks } = offers.value;
  const installHint = suggestInstallLine(availableDisks);
  return ok({
    disks: [],
    findings: [],
    availableDisks,
    ...(hiddenDisks === undefined ? {} : { hiddenDisks }),
    ...(installHint === undefined ? {} : { installHint }),
  });
}

async function previewInstall(
  services: PreviewServices,
  document: Document,
  secrets: SecretsByName,
  options: PreviewOptions,
): Promise<Result<Preview, AppError>> {
  const inventory = await services.readInventory();
  if (!inventory.ok) return inventory;
  const cmdline = await services.host.files.readText("/proc/cmdline", { maxBytes: 65_536 });
  const install = await inspectAndPlanInstall(
    { ...services, cmdline: cmdline.ok ? cmdline.value.trim() : "", readInventory: async () => inventory },
    { document, found: { sha256: "" } },
  );
  if (!install.ok) return install;
  const targets = findInstallTargets(document, inventory.value);
  const isEncrypted = document.install?.encrypt !== undefined;
  const readInventory = async () => ok(predictInventoryAfterInstall(inventory.value, targets, { isEncrypted }));
  const bootstrap = await previewBootstrap({ ...services, readInventory }, document, secrets, options);
  if (!bootstrap.ok) return bootstrap;
  const { findings } = install.value;
  const disks = [...install.value.disks, ...bootstrap.value.disks];
  // The installer's finding about a field is the cause, and the first boot's finding about it would only be the effect.
  const later = bootstrap.value.findings.filter(({ path }) => !findings.some((earlier) => earlier.path === path));
  return ok({
    ...bootstrap.value,
    disks,
    space: listFilesystemSpace(document, disks, install.value.dataPartitionBytes),
    findings: [...findings, ...lintOtherInstallations(inventory.value, disks), ...later],
  });
}

async function previewBootstrap(
  services: PreviewServices,
  document: Document,
  given: SecretsByName,
  options: PreviewOptions,
): Promise<Result<Preview, AppError>> {
  // Without a role the node only waits, and touches no data disk.
  if (document.role === undefined) return ok({ disks: [], findings: [] });
  const fields = listSecretFields(document);
  const secrets = await Promise.all(fields.map((field) => withLocalValue(services, field, given)));
  const planned = await inspectAndPlanBootstrap(services, document, "", secrets, { ...options, isDry: true });
  if (!planned.ok) return planned;
  const { plan, isEndpointUnresolved, network } = planned.value;
  const link = describeNodeLink(document, network);
  const findings = isEndpointUnresolved ? plan.findings.map(allowForLateDns) : plan.findings;
  const dataLocations = describeDataLocations(document);
  const invalidSecrets = fields.flatMap((field) => lintGivenSecret(services, document, field, given));
  const [disks, free] = [listDataDisks(document, plan), await services.host.large.freeBytes("/var")];
  const join = options.skipsNetworkProbes === true ? undefined : plan.steps.find((step) => step.kind === "node:join");
  const tokenField = fields.find(({ path }) => path === join?.tokenField);
  const token = tokenField && (tokenField.inline ?? findGivenSecret(tokenField, given));
  const { k0s, findings: refusals = [] } = join && token ? await previewK0sChange(services, join, token, options) : {};
  return ok({
    ...(k0s && { k0s }),
    disks,
    space: listFilesystemSpace(document, disks, free.ok ? free.value : undefined),
    ...(link && { network: link }),
    ...(dataLocations.length > 0 && { dataLocations }),
    findings: [
      ...findings.map((finding) => allowForUnknownLease(document, network, finding)),
      ...invalidSecrets,
      ...refusals,
    ],
  });
}

/** Makes a joining controller's version check early, so that a wrong release is noticed before it is installed. */
async function previewK0sChange(
  { host }: PreviewServices,
  { joining, tokenField }: CheckJoinStep,
  secret: Secret,
  { hasK0sConsent = false }: PreviewOptions,
): Promise<Partial<Pick<Preview, "k0s" | "findings">>> {
  const token = parseJoinToken(secret.reveal());
  const from = token?.role === "controller" ? await peekClusterK0sVersion(host, token, joining) : undefined;
  const to = joining.k0sVersion;
  if (from === undefined || to === undefined || countMinorSteps({ from, to }) === 0) return {};
  const allowed = checkOwnK0sVersion(from, to, hasK0sConsent);
  if (allowed.ok) return { k0s: { from, to } };
  return { findings: [{ severity: "error", path: tokenField, ...flattenError(allowed.error) }] };
}

function findGivenSecret({ path, source }: SecretField, given: SecretsByName): Secret | undefined {
  const name = secretNameFromPath(source?.file ?? "");
  return name !== undefined && Object.hasOwn(given, name) ? new Secret(path, given[name] ?? "") : undefined;
}

/**
 * Adds the value of a passphrase that is in a file, because it decides whether an existing volume is reused. A URL is
 * never fetched, because a server may provide a secret only once.
 */
async function withLocalValue(
  { host }: PreviewServices,
  field: SecretField,
  given: SecretsByName,
): Promise<SecretField> {
  const file = field.source?.file;
  if (file === undefined || !field.path.startsWith("luks[")) return field;
  const sent = findGivenSecret(field, given);
  if (sent !== undefined) return { path: field.path, inline: sent };
  const stored = await host.files.readText(file, { maxBytes: 1_048_576 });
  return stored.ok ? { path: field.path, inline: new Secret(field.path, stored.value) } : field;
}

function lintGivenSecret(
  { host }: PreviewServices,
  { role }: Document,
  field: SecretField,
  given: SecretsByName,
): Finding[] {
  const secret = findGivenSecret(field, given);
  const context = { ...(role === undefined ? {} : { role }), nowMs: host.clock.nowMs() };
  const checked = secret === undefined ? undefined : checkResolvedSecret(field.path, secret, context);
  if (checked?.ok !== false) return [];
  const { message, hint } = checked.error;
  return [
    { severity: "error", code: "secret-invalid", path: field.path, message, ...(hint !== undefined && { hint }) },
  ];
}

const allowForLateDns = (finding: Finding): Finding =>
  finding.code === "endpoint-elsewhere"
    ? { ...finding, severity: "warning", hint: "the first boot waits until the name resolves" }
    : finding;

/**
 * A new bond or VLAN gets its DHCP lease only at the first boot, and a slow port may not have one yet, so their subnets
 * cannot be checked.
 */
function allowForUnknownLease(document: Document, network: NetworkState, finding: Finding): Finding {
  const { links = [], ha } = document;
  const isMisnamed = finding.code === "no-link" && ha.interface !== undefined;
  const isLeaseUnknown =
    links.some(({ match, dhcp4, dhcp6 }) => match === undefined && (dhcp4 || dhcp6)) ||
    (listPendingLinks(document, network).length > 0 && !isMisnamed);
  if (!isLeaseUnknown || !["vip-off-subnet", "no-link", "no-node-address"].includes(finding.code)) return finding;
  return {
    ...finding,
    severity: "warning",
    hint: "the first boot checks this again, once the links have their leases",
  };
}
