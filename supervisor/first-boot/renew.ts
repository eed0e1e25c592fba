/** Handles `corium.renew=`: a live system booted with it renews the named installation and does nothing else. */
import { createOsRenewalExecutors } from "../../provision/renew/run-steps.ts";
import { openState } from "../../state/open.ts";
import { renewInstalledOs } from "./renew-system.ts";
import type { BootstrapServices } from "./bootstrap-services.ts";
import { readBootMediaRelease } from "./install.ts";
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
      report,
      requester: { kind: "document" },
    },
    name,
  );
  if (!renewed.ok) return bootstrapFailure(renewed.error);
  const { node, isChanged } = renewed.value;
  if (!isChanged) {
    reporter.emit({
      state: "idle",
      message: `${node} already has this build of ${version}; boot the machine from its disk`,
    });
    return { ok: true };
  }
  reporter.emit({ state: "done", message: `renewed ${node} to ${version}; rebooting` });
  await reporter.flush();
  await host.exec({ argv: ["systemctl", "--no-block", "reboot"] });
  return { ok: true };
}
