import { expect, test } from "bun:test";
import { type BootFacts, nodePaths } from "../../lib/core/paths.ts";
import {
  ENCRYPTED_BOOT,
  RECOVERY_KEY,
  fakeEncryptedHost,
  scriptedTerminal,
} from "../../test/support/fake-encrypted-console.ts";
import { type FakeHost, fakeHost } from "../../test/support/fake-host.ts";
import { collectConsoleView } from "./gather.ts";
import { isRecoveryKeyRequired, promptForRecoveryKey } from "./recovery-key-gate.ts";

const paths = nodePaths();
const isRequired = (host: FakeHost, isBlank: boolean, boot: BootFacts = ENCRYPTED_BOOT) =>
  isRecoveryKeyRequired({ host, paths, boot, isBlank: async () => isBlank });

test("needs no key on an unencrypted node, or on a blank node that has no recovery key", async () => {
  expect(await isRequired(fakeHost(), false, { mode: "disk" })).toBe(false);
  expect(await isRequired(fakeEncryptedHost({}), true)).toBe(false);
});

test("needs the key if the node has one, or if its header cannot be read", async () => {
  expect(await isRequired(fakeEncryptedHost(), true)).toBe(true);
  expect(await isRequired(fakeHost(), true)).toBe(true);
});

test("needs the key on a node that holds anything of an owner, even if its header lists no key", async () => {
  expect(await isRequired(fakeEncryptedHost({}), false)).toBe(true);
  for (const path of [paths.config, paths.marker, paths.mediaClaim])
    expect(await isRequired(fakeEncryptedHost({}, { [path]: "" }), true)).toBe(true);
});

test("the console treats a node as blank only if its API reports no claim, document or cluster", async () => {
  const blank = { phase: "maintenance", os: {}, health: {}, storage: {}, overlay: [], bootstrapped: false };
  const collect = async (changes?: object) => {
    const text = JSON.stringify({ ...blank, management: {}, config: { state: "unconfigured" }, ...changes });
    const view = await collectConsoleView({
      host: fakeEncryptedHost({}, { [paths.bootFacts]: JSON.stringify(ENCRYPTED_BOOT) }),
      paths,
      get: async () => (changes === undefined ? { problem: "not responding yet" } : { text }),
      network: async () => ({ addresses: [] }),
      events: async () => [],
      version: "0.1.0",
    });
    return view.isKeyRequired;
  };
  expect(await collect({})).toBeUndefined();
  for (const changes of [
    undefined,
    { bootstrapped: true },
    { management: { claimedBy: "SHA256:x" } },
    { config: { state: "unconfigured", givenRole: "single" } },
  ])
    expect(await collect(changes)).toBe(true);
});

test("a screen continues right after the correct key, which is never in a command line", async () => {
  const host = fakeEncryptedHost();
  const { terminal, signal } = scriptedTerminal([RECOVERY_KEY.toUpperCase(), "next"], true);
  expect(await promptForRecoveryKey({ host, terminal, signal }, ENCRYPTED_BOOT)).toBe(true);
  expect(await terminal.nextLine(0)).toBe("next");
  expect(host.calls.join("\n")).not.toContain(RECOVERY_KEY);
});
