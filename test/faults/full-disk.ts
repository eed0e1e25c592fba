/** Reproduces the troubleshooting page's entry about a full disk. */
import { describeFailedChecks } from "../../supervisor/status/health.ts";
import { createSpaceTestNode } from "../support/space-fixture.ts";
import { createTestStatusService, markBootstrapped } from "../support/status-fixture.ts";

export async function reportFullDisk(): Promise<string> {
  const { disk, space, state } = createSpaceTestNode();
  markBootstrapped(state);
  disk.availableBytes = 0;
  const { health } = await createTestStatusService(state, { space }).node();
  return describeFailedChecks(health.checks).join("\n");
}
