/** Handles `corium.renew=`: a live system booted with it renews the named installation and does nothing else. */
import { registerUefiBootEntries } from "../../boot/uefi/register.ts";
import { createOsRenewalExecutors } from "../../provision/renew/run-steps.ts";
import { openState } from "../../state/open.ts";
import { renewInstalledOs } from "./renew-system.ts";
import type { BootstrapServices } from "./bootstrap-services.ts";
import { readBootMediaRelease, rebootLiveSystem } from "./install.ts";
import { bootstrapFailure, type BootstrapOutcome } from "./run-operation.ts";

/** Reboots only if the renewal wrote something, so a machine that boots the same media again does not loop. */
export async function renewOsFromLiveMedia(services: BootstrapServices, name: string): Promise<BootstrapOutcome> {
  const { host, reporter, version } = services;
  const report = (message: string): void => reporter.emit({ state: "running", message });
  report("looking for the installation to renew");
  const medium = await readBootMediaRelease(services);
  if (!medium.ok) return bootstrapFailure(medium.error);
  const renewed = await renewInstalledOs(
    {
      ...services,
      medium: medium.value,
      executors: createOsRenewalExecutors(),
      openState: async (statePaths) => openState(statePaths),
      registerBootEntries: (registration) => registerUefiBootEntries(host, registration),
      report,
      requester: { kind: "document" },
    },
    name,
  );
  if (!renewed.ok) return bootstrapFailure(renewed.error);
  const { node, isChanged, warning } = renewed.value;
  if (!isChanged) {
    if (warning !== undefined) reporter.warn(warning);
    reporter.emit({
      state: "idle",
      message: `${node} already has this build of ${version}; boot the machine from its disk`,
    });
    return { ok: true };
  }
  await rebootLiveSystem(services, `renewed ${node} to ${version}; rebooting`, warning);
  return { ok: true };
}
