import type { AppError } from "../lib/core/app-error.ts";
import { fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { ok } from "../lib/core/result.ts";
import type { StepExecutorsByKind, StepContext, StepState } from "../lib/core/step.ts";
import { isWireguardKey, wireguardPrivateKeyFromBytes, deriveWireguardPublicKey } from "./key.ts";
import type {
  WireguardKeyFile,
  NetworkctlLinkStatus,
  WireguardInterfaceStep,
  WireguardKeyStep,
  WireguardStep,
} from "./model.ts";
import { parseNetworkctl, wgInterfaceUsesKeys } from "./parse.ts";
import {
  WIREGUARD_KEY_DIRECTORY,
  WIREGUARD_KEY_MODE,
  NETWORKD_FILE_OWNER,
  generatedWgKeyMarkerPath,
  overlayPrivateKeyPath,
} from "./render.ts";
import type { OverlayReport } from "./report.ts";
import { isLinkUpWithAddresses, buildOverlayReport } from "./report.ts";
import type { OverlayWatchState, WatchedOverlay } from "./watch.ts";
import { readWireguardInterfaces } from "./probe-peers.ts";
import { needsSystemdReload } from "../lib/files/reload.ts";
import { checkFilesUpToDate, findOutdatedRenderedFiles, writeFiles } from "../lib/files/write.ts";
import { pollUntil } from "../lib/wait/poll.ts";

const upTimeoutMs = 30_000;

export const wireguardExecutors: StepExecutorsByKind<WireguardStep> = {
  "wireguard:key": {
    argv: () => [],
    check: (step, context) => checkKeys(step, context),
    run: (step, context) => writeKeys(step, context),
  },
  "wireguard:interface": {
    argv: (step) => [
      ["networkctl", "reload"],
      ["networkctl", "reconfigure", step.name],
    ],
    check: (step, { host }) => checkInterface(step, host),
    run: (step, context) => bringUp(step, context),
  },
};

/**
 * Reads the current state of the document's overlays. The public key is reported even while an interface is down.
 * `memory` holds what the watch has learned about the peers.
 */
export async function readOverlayReports(
  host: Host,
  wanted: readonly WatchedOverlay[],
  memory: OverlayWatchState = [],
): Promise<readonly OverlayReport[]> {
  if (wanted.length === 0) return [];
  const interfaces = await readWireguardInterfaces(host);
  const nowSeconds = host.clock.nowMs() / 1000;
  return Promise.all(
    wanted.map(async (each) => {
      const status = interfaces.find((found) => found.name === each.name);
      const keptKey = await readOverlayPublicKey(host, each.name);
      const link = await readNetworkctlLink(host, each.name);
      return buildOverlayReport(each, { link, status, keptKey, memory, nowSeconds });
    }),
  );
}

export async function readNetworkctlLink(host: Host, name: string): Promise<NetworkctlLinkStatus | undefined> {
  const result = await host.exec({ argv: ["networkctl", "--json=short", "status", name], timeoutMs: 10_000 });
  return result.exitCode === 0 ? parseNetworkctl(result.stdout) : undefined;
}

/** Returns the public key of an overlay's key file, or undefined if there is no valid key. */
export async function readOverlayPublicKey(host: Host, name: string): Promise<string | undefined> {
  const text = await host.files.readText(overlayPrivateKeyPath(name));
  return text.ok ? deriveWireguardPublicKey(text.value) : undefined;
}

/** Generates the key that a first boot with `generateKey` will use, unless it exists. It needs no kernel support. */
export function ensureGeneratedOverlayKey(host: Host, name: string): Promise<Result<void, AppError>> {
  const key = { path: overlayPrivateKeyPath(name), generatedMarkerPath: generatedWgKeyMarkerPath(name) };
  return writeKeys({ keys: [key] }, { host, secrets: new Map() });
}

type KeyContext = Pick<StepContext, "host" | "secrets">;

async function checkKeys(step: WireguardKeyStep, context: KeyContext): Promise<Result<StepState, AppError>> {
  for (const key of step.keys) {
    const found = await context.host.files.readText(key.path);
    if (!found.ok) return ok("todo");
    const wanted = wantedKey(key, context);
    if (!wanted.ok) return wanted;
    const isRight =
      wanted.value === undefined ? await isGeneratedKey(key, found.value, context) : found.value === wanted.value;
    if (!isRight) return ok("todo");
  }
  return ok("done");
}

/**
 * Returns true if the node generated this key. A generated key is never replaced, because the peers' documents hold its
 * public key. A key from a document does not count.
 */
async function isGeneratedKey(
  { generatedMarkerPath }: WireguardKeyFile,
  text: string,
  { host }: KeyContext,
): Promise<boolean> {
  const mark = generatedMarkerPath === undefined ? undefined : await host.files.stat(generatedMarkerPath);
  return mark?.ok === true && mark.value !== null && isWireguardKey(text.trim());
}

/** Returns the expected content of a key file, or undefined if any key that this node generated is acceptable. */
function wantedKey({ field }: WireguardKeyFile, { secrets }: KeyContext): Result<string | undefined, AppError> {
  if (field === undefined) return ok(undefined);
  const secret = secrets.get(field);
  if (secret === undefined) return fail("secret-missing", `the secret ${field} has not been resolved yet`);
  return ok(`${secret.reveal().trim()}\n`);
}

async function writeKeys(step: Pick<WireguardKeyStep, "keys">, context: KeyContext): Promise<Result<void, AppError>> {
  const { host } = context;
  const created = await host.files.mkdir(WIREGUARD_KEY_DIRECTORY.path, {
    mode: WIREGUARD_KEY_DIRECTORY.mode,
    owner: NETWORKD_FILE_OWNER,
  });
  if (!created.ok) return created;
  for (const key of step.keys) {
    const wanted = wantedKey(key, context);
    if (!wanted.ok) return wanted;
    const found = await host.files.readText(key.path);
    const isFromDocument = wanted.value !== undefined;
    if (found.ok && (isFromDocument ? found.value === wanted.value : await isGeneratedKey(key, found.value, context)))
      continue;
    if (isFromDocument && key.generatedMarkerPath !== undefined) {
      const removed = await host.files.remove(key.generatedMarkerPath);
      if (!removed.ok) return removed;
    }
    const content = wanted.value ?? `${wireguardPrivateKeyFromBytes(host.random.bytes(32))}\n`;
    const written = await host.files.write(key.path, content, { mode: WIREGUARD_KEY_MODE, owner: NETWORKD_FILE_OWNER });
    if (!written.ok) return written;
    if (isFromDocument || key.generatedMarkerPath === undefined) continue;
    const marked = await host.files.write(key.generatedMarkerPath, "", {
      mode: WIREGUARD_KEY_MODE,
      owner: NETWORKD_FILE_OWNER,
    });
    if (!marked.ok) return marked;
  }
  return ok(undefined);
}

async function checkInterface(step: WireguardInterfaceStep, host: Host): Promise<Result<StepState, AppError>> {
  const written = await checkFilesUpToDate(host, step.files);
  if (!written.ok || written.value === "todo") return written;
  const link = await readNetworkctlLink(host, step.name);
  const isRight =
    isLinkUpWithAddresses(step.addresses, link) && hasMtu(step, link) && (await usesKeysOnDisk(step, host));
  return ok(isRight ? "done" : "todo");
}

const hasMtu = ({ mtu }: WireguardInterfaceStep, link: NetworkctlLinkStatus | undefined): boolean =>
  mtu === undefined || link?.mtu === mtu;

/** Checks that the interface uses the keys in its files. networkd reads them only when it creates the interface. */
async function usesKeysOnDisk({ name, sharedKeyPaths }: WireguardInterfaceStep, host: Host): Promise<boolean> {
  const dump = await host.exec({ argv: ["wg", "show", "all", "dump"], timeoutMs: 10_000 });
  if (dump.exitCode !== 0) return true;
  const publicKey = await readOverlayPublicKey(host, name);
  const shared = new Map<string, string>();
  for (const [peer, path] of sharedKeyPaths) {
    const text = await host.files.readText(path);
    if (text.ok) shared.set(peer, text.value.trim());
  }
  return wgInterfaceUsesKeys(dump.stdout, name, { shared, ...(publicKey === undefined ? {} : { publicKey }) });
}

async function bringUp(step: WireguardInterfaceStep, { host, report }: StepContext): Promise<Result<void, AppError>> {
  // Only changed files are written, because rewriting a netdev, even unchanged, makes networkd drop all sessions.
  const unwritten = await findOutdatedRenderedFiles(host, step.files);
  if (!unwritten.ok) return unwritten;
  const before = await readNetworkctlLink(host, step.name);
  // networkd does not change the MTU of an existing interface, nor its keys while the netdev is unchanged.
  const hasKeys = before === undefined || (await usesKeysOnDisk(step, host));
  const changed = step.files.filter(
    (file) => unwritten.value.includes(file) || (!hasKeys && file.path === step.netdevPath),
  );
  const needsReload = await needsSystemdReload(host, changed);
  const written = await writeFiles(host, changed);
  if (!written.ok) return written;
  if (needsReload) {
    const reloaded = await host.systemd.daemonReload();
    if (!reloaded.ok) return reloaded;
  }
  if (before !== undefined && !(hasMtu(step, before) && hasKeys))
    await host.exec({ argv: ["networkctl", "delete", step.name], timeoutMs: 20_000 });
  const reloaded = await host.exec({ argv: ["networkctl", "reload"], timeoutMs: 30_000 });
  if (reloaded.exitCode !== 0)
    return fail("networkd", "networkd failed to reload its configuration", { details: lines(reloaded.stderr) });
  // A reload alone does not update the routes of changed peers.
  if (before !== undefined) await host.exec({ argv: ["networkctl", "reconfigure", step.name], timeoutMs: 30_000 });
  return waitUntilOverlayIsUp(step, host, report);
}

export async function waitUntilOverlayIsUp(
  step: Pick<WireguardInterfaceStep, "name" | "addresses">,
  host: Host,
  report: StepContext["report"],
): Promise<Result<void, AppError>> {
  const isUp = async () => isLinkUpWithAddresses(step.addresses, await readNetworkctlLink(host, step.name));
  const onWait = () => report(`waiting for overlay ${step.name} to come up`);
  if (await pollUntil(host.clock, { timeoutMs: upTimeoutMs, intervalMs: 500, onWait }, isUp)) return ok(undefined);
  const tail = await host.systemd.journalTail("systemd-networkd.service", 5);
  return fail("overlay-down", `overlay ${step.name} did not come up within ${upTimeoutMs / 1000} s`, {
    details: tail.ok ? tail.value : [],
    hint: "networkd drops an interface if it cannot read its key or set its addresses",
  });
}

const lines = (text: string): readonly string[] => text.split("\n").filter((line) => line.trim() !== "");
