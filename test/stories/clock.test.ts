/** First boot and the API on one machine, whose clock says 1970. */
import { expect, test } from "bun:test";
import { bootstrap } from "../../supervisor/first-boot/bootstrap.ts";
import { fakeApi } from "../support/fake-api.ts";
import { plain, services, statusOf, world } from "../support/first-boot.ts";
import { localCaller } from "../../supervisor/server/caller.ts";

test("a first boot without battery and time server waited for ever: it goes on once somebody sets the clock", async () => {
  const of = world(plain);
  const { host } = of;
  const builtMs = host.clock.nowMs();
  host.drop("/run/systemd/timesync/synchronized");
  host.setNow(0);
  host.programs.set("timedatectl", ({ argv }, fake) => {
    if (argv[1] === "set-time") fake.setNow(Number(argv[2]?.slice(1)) * 1000);
    return "no\n";
  });
  host.programs.set("touch", () => "");
  host.unitTable.set("systemd-timesyncd.service", { ...unit });

  const booting = bootstrap(services(of));
  const said = (): string => statusOf(of)?.message ?? "";
  while (!said().startsWith("waiting for the right time")) await host.clock.sleep(0);
  expect(said()).toContain("the key s of the console or 'cctl time set'");
  const api = await fakeApi({ host, state: of.state });
  const json = { time: new Date(builtMs + 86_400_000).toISOString() };
  expect(await api.call("POST", "/v1/time", { json, as: localCaller("console") })).toMatchObject({ status: 200 });
  expect([await booting, statusOf(of)?.state]).toEqual([0, "done"]);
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
