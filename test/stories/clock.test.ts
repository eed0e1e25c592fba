/** Tests first boot together with the API on a machine whose clock says 1970. */
import { expect, test } from "bun:test";
import { runBootstrap } from "../../supervisor/first-boot/bootstrap.ts";
import { fakeApi } from "../support/fake-api.ts";
import {
  RAID_NODE_DOCUMENT,
  createFakeBootstrapServices,
  readFakeBootstrapStatus,
  createFirstBootMachine,
} from "../support/first-boot.ts";
import { localAdminIdentity } from "../../supervisor/server/caller.ts";

test("a first boot without a clock battery or NTP server continues once the clock is set", async () => {
  const testWorld = createFirstBootMachine(RAID_NODE_DOCUMENT);
  const { host } = testWorld;
  const builtMs = host.clock.nowMs();
  host.drop("/run/systemd/timesync/synchronized");
  host.setNow(0);
  host.programs.set("timedatectl", ({ argv }, fake) => {
    if (argv[1] === "set-time") fake.setNow(Number(argv[2]?.slice(1)) * 1000);
    return "no\n";
  });
  host.programs.set("touch", () => "");
  host.unitTable.set("systemd-timesyncd.service", { ...unit });

  const booting = runBootstrap(createFakeBootstrapServices(testWorld));
  const statusMessage = (): string => readFakeBootstrapStatus(testWorld)?.message ?? "";
  while (!statusMessage().startsWith("waiting for the right time")) await host.clock.sleep(0);
  expect(statusMessage()).toContain("press s on the console or run 'cctl time set'");
  const api = await fakeApi({ host, state: testWorld.state });
  const json = { time: new Date(builtMs + 86_400_000).toISOString() };
  expect(await api.call("POST", "/v1/time", { json, as: localAdminIdentity("console") })).toMatchObject({
    status: 200,
  });
  expect([await booting, readFakeBootstrapStatus(testWorld)?.state]).toEqual([0, "done"]);
});

const unit = {
  activeState: "active",
  subState: "running",
  loadState: "loaded",
  isEnabled: true,
  restarts: 0,
  result: "success",
  mainPid: 1,
  journal: [],
};
