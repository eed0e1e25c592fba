import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";

import { nodePaths } from "../../lib/core/paths.ts";
import { openState } from "../../state/open.ts";
import { writeBootstrappedState } from "../../test/support/daemon.ts";
import { damageDatabase } from "../../test/support/damaged-database.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { scriptedTerminal } from "../../test/support/fake-encrypted-console.ts";
import { unwrap } from "../../test/support/unwrap.ts";
import { startDatabaseRestoreDialogue } from "./database-dialogue.ts";
import { createSocketApiCaller } from "./gather.ts";
import { runDialogue } from "./run-dialogue.ts";
import { createDatabaseRequestHandler, withPowerFallback } from "./without-api.ts";

const directory = mkdtempSync(`${tmpdir()}/corium-console-`);
afterAll(() => rmSync(directory, { recursive: true }));

function createMachine() {
  const commands: string[] = [];
  const host = fakeHost({
    units: { "corium-apid.service": { activeState: "active" } },
    programs: { systemctl: ({ argv }) => (commands.push(argv.join(" ")), "") },
  });
  return { host, commands };
}

test("p reboots and powers off without a daemon, but never overrides a daemon's refusal", async () => {
  const { host, commands } = createMachine();
  const refusing = withPowerFallback(host, async () => ({ ok: false, lines: ["refused: busy"] }));
  expect((await refusing({ method: "POST", path: "/v1/lifecycle/reboot" })).ok).toBe(false);
  const call = withPowerFallback(host, createSocketApiCaller(`${directory}/missing.sock`, Bun.sleep));
  expect((await call({ method: "POST", path: "/v1/firewall/open-api-port" })).ok).toBe(false);
  expect((await call({ method: "POST", path: "/v1/lifecycle/reboot" })).ok).toBe(true);
  expect((await call({ method: "POST", path: "/v1/lifecycle/shutdown" })).ok).toBe(true);
  expect(commands).toEqual(["systemctl --no-block reboot", "systemctl --no-block poweroff"]);
});

test("k restores only a damaged database, after the node's name is typed, and then reboots", async () => {
  const { host, commands } = createMachine();
  const paths = nodePaths(`${directory}/state`);
  const press = async (...typed: readonly string[]): Promise<string> => {
    const { terminal, signal, output } = scriptedTerminal(typed);
    const perform = createDatabaseRequestHandler(host, paths);
    await runDialogue(terminal, startDatabaseRestoreDialogue("n1"), { perform, signal });
    return output();
  };
  writeBootstrappedState(paths.stateDir, "role: single\n");
  expect(await press("n1")).toContain("the node's database is not damaged");
  damageDatabase(paths.stateDir);
  expect(await press("n2")).toContain("nothing was changed");
  expect([openState(paths).ok, commands]).toEqual([false, []]);
  expect(await press("n1")).toContain("the database is restored; the machine is rebooting");
  expect(commands).toEqual(["systemctl --no-block reboot"]);
  expect(unwrap(await host.systemd.status("corium-apid.service")).activeState).toBe("inactive");
  unwrap(openState(paths)).close();
});
