/**
 * The single code path that changes a node's configuration parts, for any reason. It runs the `before` hooks, writes
 * the files, reloads systemd and runs the `after` hooks.
 */
import { checkFilesUpToDate, findOutdatedRenderedFiles, type DesiredFile, writeFiles } from "../../lib/files/write.ts";
import { K0S_CONFIG_PATH, SYSTEMD_UNIT_DIRECTORY } from "../../k0s/paths.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { ChangedFile, FileChangeHooks, FileChangeContext } from "../../lib/core/change-hooks.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor } from "../../lib/core/step.ts";
import { firewallChangeHooks } from "../firewall/load.ts";
import { imageBundleChangeHooks } from "../images/fetch.ts";
import type { ConfigPartStep } from "../../render/part-step.ts";
import { dnsConfigChangeHooks, networkLinkChangeHooks, ntpConfigChangeHooks } from "../network/hooks.ts";
import { checkKubeletLimits } from "./check-kubelet.ts";
import { kernelModuleChangeHooks } from "./load-modules.ts";
import {
  logConfigChangeHooks,
  lvmGroupChangeHooks,
  sshConfigChangeHooks,
  upsConfigChangeHooks,
} from "./set-services.ts";
import { fillSecretContent } from "../../k0s/secret-content.ts";
import { ethernetChangeHooks } from "../network/ethernet.ts";
import { addressWaitChangeHooks } from "./set-address-waits.ts";
import { hostnameChangeHooks } from "./set-hostname.ts";
import { timerUnitChangeHooks } from "./set-timers.ts";
import {
  type NodeConfigPart,
  findConfigPartForPath,
  NODE_CONFIG_PARTS,
  listConfigPartsForFiles,
} from "../../render/parts.ts";
import { wireguardPeerChangeHooks } from "../../wireguard/sync-peers.ts";
import { sysctlChangeHooks } from "./set-sysctls.ts";
import { fillK0sSecrets } from "../../k0s/fill.ts";
import { runK0sConfigValidate } from "../../k0s/run-steps.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { fillOverlayKeyPlaceholder } from "../../wireguard/render.ts";
import { registryConfigChangeHooks } from "../outbound/check-k0s.ts";
import { fillPasswordPlaceholders } from "../../render/outbound/passwords.ts";

const HOOKS: Readonly<Record<NodeConfigPart["notice"], FileChangeHooks | undefined>> = {
  nobody: undefined,
  links: networkLinkChangeHooks,
  ethernet: ethernetChangeHooks,
  dns: dnsConfigChangeHooks,
  time: ntpConfigChangeHooks,
  firewall: firewallChangeHooks,
  holds: addressWaitChangeHooks,
  hostname: hostnameChangeHooks,
  images: imageBundleChangeHooks,
  logs: logConfigChangeHooks,
  lvm: lvmGroupChangeHooks,
  modules: kernelModuleChangeHooks,
  ssh: sshConfigChangeHooks,
  peers: wireguardPeerChangeHooks,
  registries: registryConfigChangeHooks,
  // The restart is a separate step in an apply's plan and undo record, because controllers restart one at a time.
  "restart-k0s": undefined,
  sysctls: sysctlChangeHooks,
  timers: timerUnitChangeHooks,
  ups: upsConfigChangeHooks,
};

type FilledFiles = Result<readonly RenderedFile[], AppError>;

/**
 * Makes rendered files ready to write: fills in their secrets, checks the kubelet's limits against the machine, and has
 * k0s validate k0s.yaml.
 */
export async function fillSecretsAndValidateFiles(
  { host, secrets }: Pick<StepContext, "host" | "secrets">,
  files: readonly RenderedFile[],
): Promise<FilledFiles> {
  const fits = await checkKubeletLimits(host, files);
  if (!fits.ok) return fits;
  const filled = fillSecretPlaceholders(files, secrets);
  const config = filled.ok ? filled.value.find(({ path }) => path === K0S_CONFIG_PATH) : undefined;
  const valid = config && (await runK0sConfigValidate(host, config.content, secrets));
  return valid?.ok === false ? valid : filled;
}

export function fillSecretPlaceholders(files: readonly RenderedFile[], secrets: StepContext["secrets"]): FilledFiles {
  const all: RenderedFile[] = [];
  for (const file of files) {
    const withKeys = fillOverlayKeyPlaceholder(file, secrets);
    const withPasswords = withKeys.ok ? fillPasswordPlaceholders(withKeys.value, secrets) : withKeys;
    const withK0s = withPasswords.ok ? fillK0sSecrets(withPasswords.value, secrets) : withPasswords;
    // Secret content comes last, so that nothing in it is taken for a placeholder.
    const filled = withK0s.ok ? fillSecretContent(withK0s.value, secrets) : withK0s;
    if (!filled.ok) return filled;
    all.push(filled.value);
  }
  return ok(all);
}

async function readChanges(host: Host, files: readonly DesiredFile[]): Promise<readonly ChangedFile[]> {
  const changed: ChangedFile[] = [];
  for (const { path, content } of files) {
    const old = await host.files.readText(path);
    const next = content instanceof Uint8Array ? new TextDecoder().decode(content) : content;
    changed.push({ path, old: old.ok ? old.value : undefined, next });
  }
  return changed;
}

/**
 * Checks whether this machine would refuse the rendered files, as far as that can be known without changing anything.
 */
export async function checkConfigPartsAgainstMachine(
  host: Host,
  files: readonly RenderedFile[],
): Promise<Result<void, AppError>> {
  const parts = listConfigPartsForFiles(files);
  // Skip the sysctl check, because a kernel parameter may come from a module that the same change loads, or from an
  // interface that it creates.
  const mayAddSysctls = parts.some(({ name }) => name === "modules" || name === "links");
  const checkable = mayAddSysctls ? parts.filter(({ name }) => name !== "sysctls") : parts;
  for (const part of checkable) {
    const partFiles = files.filter(({ path }) => findConfigPartForPath(path) === part);
    const checked = await HOOKS[part.notice]?.check?.(await readChanges(host, partFiles), host);
    if (checked?.ok === false) return checked;
  }
  return checkKubeletLimits(host, files);
}

/**
 * Writes files and runs the hooks of their parts. Secrets must already be filled in. It is safe to run again after an
 * interruption at any point.
 */
export async function applyConfigPartFiles(
  context: FileChangeContext,
  files: readonly DesiredFile[],
): Promise<Result<void, AppError>> {
  const { host } = context;
  const byPart = Map.groupBy(files, ({ path }) => findConfigPartForPath(path));
  const pendingHooks: (readonly [FileChangeHooks, readonly ChangedFile[]])[] = [];
  for (const part of listConfigPartsForFiles(files)) {
    const hooks = HOOKS[part.notice];
    if (hooks === undefined) continue;
    const changed = await readChanges(host, byPart.get(part) ?? []);
    const ready = await hooks.before?.(changed, context);
    if (ready?.ok === false) return ready;
    pendingHooks.push([hooks, changed]);
  }
  const inOrder = [...NODE_CONFIG_PARTS, undefined].flatMap((part) => byPart.get(part) ?? []);
  // A running k0s would delete the objects of a renamed manifest file if it saw neither the old file nor the new one.
  const isLast = ({ path, content }: DesiredFile): number =>
    Number(content === undefined && findConfigPartForPath(path)?.name === "manifests");
  const written = await writeFiles(
    host,
    inOrder.toSorted((a, b) => isLast(a) - isLast(b)),
  );
  if (!written.ok) return written;
  if (files.some(({ path }) => path.startsWith(`${SYSTEMD_UNIT_DIRECTORY}/`))) {
    const reloaded = await host.systemd.daemonReload();
    if (!reloaded.ok) return reloaded;
  }
  for (const [hooks, changed] of pendingHooks) {
    const result = await hooks.after(changed, context);
    if (!result.ok) return result;
  }
  return ok(undefined);
}

/** Creates the executor that applies one configuration part as a first-boot step. */
export function createConfigPartStepExecutor(warn: FileChangeContext["warn"]): StepExecutor<ConfigPartStep> {
  const changed = new WeakSet<ConfigPartStep>();
  const hooksOf = ({ files }: ConfigPartStep): FileChangeHooks | undefined =>
    HOOKS[listConfigPartsForFiles(files)[0]?.notice ?? "nobody"];
  return {
    argv: (step) => step.argv ?? [],
    check: async (step, { host, secrets }) => {
      const filled = fillSecretPlaceholders(step.files, secrets);
      const written = filled.ok ? await checkFilesUpToDate(host, filled.value) : filled;
      if (!written.ok || written.value === "todo" || changed.has(step)) return written;
      const hooks = hooksOf(step);
      return ok(hooks === undefined || (await hooks.isInEffect?.(step.files, host)) === true ? "done" : "todo");
    },
    run: async (step, { host, secrets }) => {
      const all = await fillSecretsAndValidateFiles({ host, secrets }, step.files);
      // Hooks need to see every file. Without hooks, correct files are not rewritten, because k0s reapplies a stack
      // whenever one of its files is written.
      const files = all.ok && hooksOf(step) === undefined ? await findOutdatedRenderedFiles(host, all.value) : all;
      const result = files.ok ? await applyConfigPartFiles({ host, reason: "first-boot", warn }, files.value) : files;
      if (result.ok) changed.add(step);
      return result;
    },
  };
}
