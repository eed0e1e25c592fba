import { expect, test } from "bun:test";
import { LOCKED_REASON_PATH } from "../../lib/core/paths.ts";
import {
  RECOVERY_KEY,
  SYSTEM_DEVICES,
  WRONG_RECOVERY_KEY,
  fakeEncryptedHost,
  scriptedTerminal,
} from "../../test/support/fake-encrypted-console.ts";
import { TERMINAL_COLUMNS, TERMINAL_ROWS } from "./frame.ts";
import { runLockedConsole } from "./locked-console.ts";
import { renderLockedMenu } from "./locked-dialogue.ts";

const api = { operatorCA: "", certificate: "", privateKey: "", nodeCertificate: "", signature: "" };
const record = { type: "corium-unlock", keyslots: [], hostname: "n1", machineId: "0".repeat(32), networkFiles: {} };

async function play(typed: readonly string[], { hasTpm2 = true, hasApi = true } = {}) {
  const host = fakeEncryptedHost(
    { 30: { ...record, ...(hasApi && { api }) } },
    {
      [LOCKED_REASON_PATH]: "the firmware has changed\n",
      ...(hasTpm2 && { "/sys/class/tpm/tpm0/tpm_version_major": "2\n" }),
    },
  );
  const { terminal, signal, output } = scriptedTerminal(typed);
  await runLockedConsole(host, SYSTEM_DEVICES, terminal, signal);
  const ran = (text: string): boolean => host.calls.some((call) => call.includes(text));
  return { host, output: output(), ran };
}

test("says why the node is locked, and names cctl luks unlock-system only if the node serves it", async () => {
  const { output } = await play([]);
  expect(output).toContain(
    "Corium: this node is locked\r\nname: n1\r\nhealth: locked: the node needs its recovery key to start\r\nreason: the firmware has changed\r\n",
  );
  expect(output).toContain("cctl luks unlock-system ADDRESS");
  expect((await play([], { hasApi: false })).output).not.toContain("cctl");
});

test.each([
  ["10.0.0.5", ["eno1 2001:db8::5/64", "eno1 10.0.0.5/24"]],
  ["ADDRESS", ["eno1 10.0.0.5/24", "eno2 10.1.0.5/24"]],
])("suggests cctl luks unlock-system %s, and never the name, which another site may use too", (operand, addresses) => {
  const lines = renderLockedMenu({ name: "n1", reason: "", addresses, hasUnlockApi: true, hasTpm2: true });
  expect(lines).toContain(`unlock it here, or run: cctl luks unlock-system ${operand}`);
});

test("unlocks, binds to the TPM after consent, and resumes the boot without showing the key", async () => {
  const { host, output, ran } = await play(["u", RECOVERY_KEY, "bind"]);
  expect(output).toContain("bound to the TPM: the next boot needs no key\r\nunlocked; the node is starting");
  expect(output).not.toContain(RECOVERY_KEY);
  expect(host.text("/run/corium/locked/unlocked-by")).toBe("console");
  expect([ran("systemd-cryptenroll"), ran("corium-resume-boot.service")]).toEqual([true, true]);
});

test("binds only on the word bind, and does not offer it without a TPM 2", async () => {
  for (const { ran } of [
    await play(["u", RECOVERY_KEY, "", "yes", "skip"]),
    await play(["u", RECOVERY_KEY], { hasTpm2: false }),
  ])
    expect([ran("systemd-cryptenroll"), ran("corium-resume-boot.service")]).toEqual([false, true]);
});

test("reports a malformed or wrong key and stays locked", async () => {
  const { output, ran } = await play(["u", RECOVERY_KEY.replace("b", "a"), WRONG_RECOVERY_KEY, "bind"]);
  expect(output).toContain("character 2 of group 1 of the recovery key is invalid");
  expect(output).toContain("the recovery key does not unlock the state partition");
  expect([ran("systemd-cryptenroll"), ran("corium-resume-boot.service")]).toEqual([false, false]);
});

test("erases only after the confirmation, and only with a TPM 2", async () => {
  const marker = "--token-id 31 --token-replace --json-file - /dev/vda7";
  const erased = await play(["x", "erase n1"]);
  expect([erased.ran(marker), erased.ran("systemctl --no-block reboot")]).toEqual([true, true]);
  for (const { ran } of [await play(["x", "n1"]), await play(["x", "erase n1"], { hasTpm2: false })])
    expect([ran(marker), ran("systemctl")]).toEqual([false, false]);
});

test.each([
  ["r", "reboot"],
  ["o", "poweroff"],
])("%s runs systemctl %s", async (key, verb) => {
  expect((await play([key, "n1"])).ran(`systemctl --no-block ${verb}`)).toBe(true);
});

test("the menu fits the screen and has no control characters, whatever the header holds", () => {
  const text = "\x1b[2J\r\n".repeat(200);
  const addresses = Array.from({ length: 40 }, () => "enp129s0f1np1.4 2001:db8:1111:2222:3333:4444:5555:6666/64");
  const lines = renderLockedMenu({ name: text, reason: text, addresses, hasUnlockApi: true, hasTpm2: true });
  expect(lines.length).toBeLessThan(TERMINAL_ROWS);
  for (const line of lines) expect(line).toMatch(new RegExp(`^[ -~]{1,${TERMINAL_COLUMNS}}$`));
});

test("repeats the menu after an unknown key, but not after its own echoed line", async () => {
  expect((await play(["?"])).output.match(/this node is locked/g)).toHaveLength(2);
  expect((await play(["name: n1"])).output.match(/this node is locked/g)).toHaveLength(1);
});
