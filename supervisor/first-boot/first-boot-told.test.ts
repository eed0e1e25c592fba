/** What a first boot can do without, and says on the console. */
import { expect, test } from "bun:test";
import { findDocument } from "../../config/find-document.ts";
import { appError } from "../../lib/core/app-error.ts";
import { err } from "../../lib/core/result.ts";
import { paths, services, statusOf, world } from "../../test/support/first-boot.ts";
import { bootstrap } from "./bootstrap.ts";

test("a timer that does not start kept the node out of service for ever", async () => {
  const of = world("role: single\nupgrades: {automatic: apply, schedule: 'daily US/Eastern'}\n");
  of.host.unitTable.set("corium-upgrade.timer", {
    activeState: "inactive",
    subState: "dead",
    loadState: "loaded",
    isEnabled: false,
    restarts: 0,
    result: "success",
    mainPid: 0,
    journal: [],
    onStart: () => err(appError("systemd", "Unit corium-upgrade.timer has a bad unit file setting.")),
  });
  expect(await bootstrap(services(of))).toBe(0);
  expect(statusOf(of)).toMatchObject({ state: "done" });
  expect(of.state.baseline.get()).toBeDefined();
  const told = of.state.events.last(50).filter(({ message }) => message.includes("corium-upgrade.timer"));
  expect(told).toMatchObject([{ severity: "warning" }]);
  expect(told[0]?.message).toContain("bad unit file setting");
});

test("a misspelt corium.* argument and a place for cloud-init were ignored without a word when nothing else was found", async () => {
  const of = world(undefined);
  const cmdline = "corium.confg=/a ds=nocloud-net;s=http://192.168.1.9/seed/";
  expect(await bootstrap(services(of, { findDocument: () => findDocument(of.host, { paths, cmdline }) }))).toBe(0);
  expect(statusOf(of)?.looked).toContain("/etc/corium has no config.yaml");
  expect(statusOf(of)?.warnings).toEqual([
    "unknown kernel argument corium.confg, did you mean corium.config?",
    expect.stringContaining("ds=nocloud-net;s=http://192.168.1.9/seed/ on the kernel command line is not used"),
  ]);
});
