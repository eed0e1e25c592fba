/**
 * Updates the baseline's k0s version after the image changed without a trial boot, by a renewal or from the boot menu.
 * A trial boot records the version itself.
 */
import { k0sMinorDistance } from "../../lib/bundle/model.ts";
import { readImageRelease } from "../../lib/bundle/read-release.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import { readK0sVersion } from "../../k0s/service/control.ts";
import { ensureFingerprintKey } from "../fingerprint-key.ts";
import { hashRenderInputs } from "../input-hash.ts";
import { stripSimulatorSuffix } from "../../diff/same-meaning.ts";
import type { ApplyDependencies } from "../service/model.ts";
import { runStateTransaction } from "../transaction.ts";

/**
 * Records the image's k0s version in the baseline at daemon start. If that fails, the difference stays pending and the
 * next start retries. An older minor version chosen in the boot menu also stays pending, because the baseline tells
 * which k0s has written the datastore.
 */
export async function recordChangedK0sVersion({ host, state, parse }: ApplyDependencies): Promise<void> {
  const recorded = state.baseline.get()?.k0sVersion;
  if (recorded === undefined || state.operations.running() !== undefined) return;
  // Checking the image's release file first spares a normal boot from running the large k0s binary.
  const image = await readImageRelease(host.files);
  if (image === undefined || stripSimulatorSuffix(image.k0sVersion) === stripSimulatorSuffix(recorded)) return;
  if (k0sMinorDistance({ k0sVersion: recorded }, image) < 0) return;
  const version = await readK0sVersion(host);
  const baseline = state.baseline.get();
  if (!version.ok || baseline === undefined || version.value === recorded) return;
  const { document } = parse(baseline.document.text, NOW_MS_FOR_APPLIED_DOCUMENT);
  if (document === undefined) return;
  const next = { ...baseline, k0sVersion: version.value, atMs: host.clock.nowMs() };
  runStateTransaction(state, () => {
    const hash = hashRenderInputs({
      ...next,
      document,
      secrets: baseline.secretFingerprints,
      fingerprintKey: ensureFingerprintKey(state.meta, host.random),
      isHandedOver: state.handover.done() !== undefined,
    });
    state.baseline.set({ ...next, inputHash: hash });
    const message = `this image changed k0s from ${recorded} to ${version.value}`;
    state.events.add({ atMs: next.atMs, kind: "k0s-changed", severity: "info", message });
  });
}
