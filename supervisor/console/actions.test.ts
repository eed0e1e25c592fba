import { describe, expect, test } from "bun:test";
import type { NodeAnswer } from "../../api/wire.ts";
import {
  ENCRYPTED_BOOT,
  RECOVERY_KEY,
  WRONG_RECOVERY_KEY,
  fakeEncryptedHost,
  scriptedTerminal,
} from "../../test/support/fake-encrypted-console.ts";
import { type ConsoleActionPorts, runConsoleAction } from "./actions.ts";
import { TERMINAL_COLUMNS, renderFullStatusLines, renderKeyHelpLine, renderStatusLines } from "./frame.ts";
import type { ConsoleView } from "./model.ts";

const KEY_PROMPT = "recovery key (input is hidden; q to go back):";
const ALL_KEYS = Array.from({ length: 94 }, (_, at) => String.fromCodePoint(33 + at));

const node: NodeAnswer = {
  hostname: "n1",
  machineID: "0",
  bootstrapped: true,
  phase: "in-service",
  role: "single",
  cluster: "PRIVATE",
  os: { name: "Corium", kernel: "6.12", booted: { version: "0.1.0" } },
  health: { verdict: "degraded", uptimeSeconds: 1, checks: [{ name: "address", ok: false, message: "PRIVATE" }] },
  management: {},
  storage: { arrays: [], mounts: [], volumes: [{ name: "vault", unlock: "tpm2", state: "locked" }] },
  overlay: [{ name: "wg0", up: true, addresses: ["PRIVATE"], peers: [{ publicKey: "PRIVATE", cause: "PRIVATE" }] }],
  ha: { vip: "PRIVATE" },
  config: { state: "drifted", reasons: ["PRIVATE"] },
  operation: { id: "op1", kind: "upgrade", step: "PRIVATE", message: "PRIVATE" },
};

/** Every action is available in this view. */
const openView: ConsoleView = {
  version: "0.1.0",
  hostname: "n1",
  addresses: [
    { link: "eth0", address: "192.0.2.1/24" },
    { link: "wg0", address: "PRIVATE" },
  ],
  node,
  boot: { ...ENCRYPTED_BOOT, mode: "live" },
  enrollment: { code: "PRIVATE-CODE", fingerprint: "SHA256:x" },
  bootstrap: { state: "failed", kind: "bootstrap", message: "PRIVATE", error: ["PRIVATE"], looked: ["PRIVATE"] },
  diskMove: { recorded: "a", found: "b" },
  events: [{ seq: 1, atMs: 0, kind: "re-keyed", severity: "info", message: "PRIVATE" }],
};
const guardedView: ConsoleView = { ...openView, isKeyRequired: true };

async function press(key: string, typed: readonly string[], view = guardedView, currentView = view) {
  const { terminal, signal, output } = scriptedTerminal(typed);
  const requests: unknown[] = [];
  const record = async (request: unknown) => {
    requests.push(request);
    return { ok: false, lines: ["refused"], problem: "refused" } as const;
  };
  const ports: ConsoleActionPorts = {
    host: fakeEncryptedHost(),
    terminal,
    signal,
    get: record,
    call: record,
    decideMovedOrClone: record,
    handleDatabaseRequest: record,
    collectView: async () => currentView,
  };
  await runConsoleAction(key, view, ports);
  return { requests, output: output() };
}

test("an unknown key lists the keys, but an echo of that list gets no reply", async () => {
  const { output } = await press("help", []);
  expect(output).toContain("  e  set a static address, or add a DHCP lease");
  for (const line of output.split("\r\n")) expect((await press(line.trim(), [])).output).toBe("");
});

describe("on an encrypted node", () => {
  test("no key but p shows or requests anything without the recovery key", async () => {
    const { output: help } = await press("?", []);
    expect(help).not.toContain("PRIVATE");
    const guarded: string[] = [];
    for (const key of ALL_KEYS.filter((each) => each !== "p")) {
      const { requests, output } = await press(key, [WRONG_RECOVERY_KEY, "q"]);
      expect(requests).toEqual([]);
      if (output === help) continue;
      const otherLines = output.split("\r\n").filter((line) => line !== "" && !line.includes("recovery key"));
      expect(otherLines).toEqual([]);
      guarded.push(key);
    }
    expect(guarded.join("")).toBe("abcdefiklnrstuv");
  });

  test("rebooting needs no recovery key", async () => {
    expect((await press("p", ["r", "n1"])).requests).toEqual([{ method: "POST", path: "/v1/lifecycle/reboot" }]);
  });

  test("the action runs after the correct key, and no typed key is shown", async () => {
    const { requests, output } = await press("f", ["cbdefghi", WRONG_RECOVERY_KEY, RECOVERY_KEY, "n1"]);
    expect(requests).toEqual([{ method: "POST", path: "/v1/firewall/open-api-port" }]);
    expect(output).toContain("has 8 characters instead of 64");
    expect(output).toContain("the recovery key does not unlock the state partition");
    expect(output).not.toContain("bdefghi");
  });

  test("v shows the claim code after the key", async () => {
    expect((await press("v", [RECOVERY_KEY])).output).toContain("claim code: PRIVATE-CODE");
  });

  test("a blank node needs no key, unless it has got an owner since the screen was drawn", async () => {
    expect((await press("f", ["n1"], openView)).requests).toHaveLength(1);
    expect((await press("f", ["n1"], openView, guardedView)).requests).toEqual([]);
  });

  test("the status shows only the node's identity and health", () => {
    const lines = renderStatusLines(guardedView);
    expect(renderFullStatusLines(guardedView).join("\n")).toContain("PRIVATE");
    expect(lines.join("\n")).not.toContain("PRIVATE");
    expect(lines).toContain("address: eth0 192.0.2.1/24");
    expect(lines).toContain("health: degraded (board, address)");
    expect(lines).toContain("unclaimed: press v and enter the recovery key to see the claim code");
    expect(renderKeyHelpLine(guardedView).length).toBeLessThanOrEqual(TERMINAL_COLUMNS);
  });
});

test("an unencrypted node never asks for a recovery key", async () => {
  for (const key of ALL_KEYS)
    expect((await press(key, [], { ...openView, boot: { mode: "disk" } })).output).not.toContain(KEY_PROMPT);
});
