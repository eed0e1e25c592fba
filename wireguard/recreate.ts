/** Creates, recreates and deletes WireGuard interfaces on a running node, after their files have changed. */
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { ChangedFile, FileChangeContext } from "../lib/core/change-hooks.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { overlayNameOfNetworkPath, overlayWaitUnitName } from "./render.ts";
import { waitUntilOverlayIsUp } from "./run-steps.ts";

export const NETWORKD_UNIT = "systemd-networkd.service";
/** networkd needs a moment to act on a reload, and to notice that an interface was deleted. */
const SETTLE_MS = 2_000;

interface RecreatedInterface {
  readonly name: string;
  /** The interface's .network file, or undefined if the interface is removed. */
  readonly network: string | undefined;
}

/** A change includes an interface's .network file only if it adds, removes or recreates that interface. */
export const listRecreatedInterfaces = (files: readonly ChangedFile[]): readonly RecreatedInterface[] =>
  files.flatMap(({ path, next }) => {
    const name = overlayNameOfNetworkPath(path);
    return name === undefined ? [] : { name, network: next };
  });

/** Deletes the interfaces, and has networkd create those that still have files. It is safe to run again. */
export async function recreateInterfaces(
  { host, reason, warn }: FileChangeContext,
  interfaces: readonly RecreatedInterface[],
): Promise<Result<void, AppError>> {
  if (interfaces.length === 0) return ok(undefined);
  const removed = interfaces.filter(({ network }) => network === undefined);
  for (const { name } of removed) {
    // A boot before the rollback has queued this unit, which would wait forever. k0s no longer requires it.
    const stopped = await host.systemd.stop(overlayWaitUnitName(name));
    if (!stopped.ok) warn(stopped.error.message);
    // Stopping a running oneshot unit marks it as failed. The reset fails harmlessly if the unit is not loaded.
    await host.systemd.resetFailed(overlayWaitUnitName(name));
  }
  if (reason === "recovery") {
    const status = await host.systemd.status(NETWORKD_UNIT);
    // networkd reads the restored files when it starts.
    if (status.ok && status.value.activeState === "inactive") return ok(undefined);
    const started = await host.systemd.start(NETWORKD_UNIT);
    if (!started.ok) return started;
  }
  const deleted = await deleteInterfaces(host, interfaces);
  const reloaded = deleted.ok ? await runOverlayCommand(host, ["systemctl", "reload", NETWORKD_UNIT]) : deleted;
  if (!reloaded.ok) return reloaded;
  await host.clock.sleep(SETTLE_MS);
  // Delete again, because networkd may have been creating one of these until the reload.
  const cleared = await deleteInterfaces(host, removed);
  if (!cleared.ok || reason !== "apply") return cleared;
  for (const { name, network } of interfaces) {
    if (network === undefined) continue;
    const up = await waitUntilOverlayIsUp({ name, addresses: network.match(/(?<=^Address=).*/gm) ?? [] }, host, warn);
    if (!up.ok) return up;
  }
  return ok(undefined);
}

async function deleteInterfaces(host: Host, wanted: readonly RecreatedInterface[]): Promise<Result<void, AppError>> {
  const existing = await runOverlayCommand(host, ["wg", "show", "interfaces"]);
  if (!existing.ok) return existing;
  for (const { name } of wanted) {
    if (!existing.value.split(/\s+/).includes(name)) continue;
    const deleted = await runOverlayCommand(host, ["ip", "link", "delete", "dev", name]);
    if (!deleted.ok) return deleted;
    await host.clock.sleep(SETTLE_MS);
  }
  return ok(undefined);
}

export async function runOverlayCommand(host: Host, argv: readonly string[]): Promise<Result<string, AppError>> {
  const result = await host.exec({ argv, timeoutMs: 20_000 });
  return result.exitCode === 0
    ? ok(result.stdout)
    : fail("overlay-peers", `${argv.join(" ")} failed: ${result.failure ?? result.stderr.trim()}`);
}
