/**
 * Tests a first boot with an encrypted volume whose passphrase is fetched from a source, and checks where the secret is
 * and is not stored.
 */
import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { k0sStepExecutors } from "../../k0s/run-steps.ts";
import { createNodeStepExecutors } from "../../provision/first-boot/steps.ts";
import { storageStepExecutors } from "../../provision/storage/run-steps.ts";
import { FakeDataVolume, type FakeVolumeDescription } from "../../test/support/fake-cryptsetup/data-volume.ts";
import { createFakeBootstrapServices, createFirstBootMachine } from "../../test/support/first-boot.ts";
import type { FirstBootMachine } from "../../test/support/first-boot.ts";
import { wireguardExecutors } from "../../wireguard/run-steps.ts";
import { runBootstrap } from "./bootstrap.ts";
import type { BootstrapServices } from "./bootstrap-services.ts";

const PASSPHRASE = "a horse of no battery";
const document = `role: single
luks:
  - name: vault
    device: {serial: A}
    unlock: passphrase
    passphraseFrom: {file: /media/key/vault}
    filesystem: none
`;

function setUpMachine(
  text = document,
  header?: FakeVolumeDescription,
): { of: FirstBootMachine; luks: FakeDataVolume; given: BootstrapServices } {
  const luks = new FakeDataVolume(header);
  const of = createFirstBootMachine(text, { "/media/key/vault": `${PASSPHRASE}\n`, "/dev/vdb": "" });
  for (const [name, program] of Object.entries(luks.programs)) of.host.programs.set(name, program);
  of.host.unitTable.set("systemd-cryptsetup@corium\\x2dluks\\x2dvault.service", {
    activeState: "inactive",
    subState: "dead",
    loadState: "loaded",
    isEnabled: false,
    restarts: 0,
    result: "",
    mainPid: 0,
    journal: [],
    onStart: (fake) => luks.openByCrypttab("corium-luks-vault", fake),
  });
  const given = createFakeBootstrapServices(of, {
    readInventory: async () => ok(luks.inventory()),
    executors: (ports) => ({
      ...createNodeStepExecutors(ports),
      ...storageStepExecutors,
      ...wireguardExecutors,
      ...k0sStepExecutors,
    }),
  });
  return { of, luks, given };
}

test("stores the passphrase in the key file and never in records, events or command lines", async () => {
  const { of, luks, given } = setUpMachine();
  expect(await runBootstrap(given)).toBe(0);
  expect(luks.open.get("corium-luks-vault")).toBe("/dev/vdb");
  expect(of.host.text("/var/lib/corium/luks/vault.key")).toBe(PASSPHRASE);
  expect(of.state.owned.list()).toMatchObject([{ kind: "luks", name: "vault", disks: [{ serial: "A" }] }]);
  const recorded = JSON.stringify([
    of.state.journal.intents(),
    of.state.operations.list(),
    of.state.events.last(),
    of.state.documents.list(),
    of.state.baseline.get(),
    of.host.calls,
  ]);
  expect(recorded).not.toContain("horse");
  const others = of.host.paths("/").filter((path) => of.host.text(path)?.includes("horse") === true);
  expect(others.filter((path) => path.startsWith("/etc") || path.startsWith("/var"))).toEqual([
    "/var/lib/corium/luks/vault.key",
  ]);
});

test("reuses the stored passphrase after a failure when the source no longer provides it", async () => {
  const { of, luks, given } = setUpMachine();
  const unit = of.host.unitTable.get("systemd-cryptsetup@corium\\x2dluks\\x2dvault.service");
  const { onStart } = unit ?? {};
  Object.assign(unit ?? {}, { onStart: () => ({ ok: false, error: { code: "unit-failed", message: "not now" } }) });
  expect(await runBootstrap(given)).toBe(1);
  expect(luks.open.size).toBe(0);
  of.host.drop("/media/key/vault");
  Object.assign(unit ?? {}, { onStart, activeState: "inactive" });
  expect(await runBootstrap(given)).toBe(0);
  expect(luks.describe()?.slots).toEqual([{ kind: "password", opens: PASSPHRASE }]);
});

test("does not plan to wipe an existing volume because its passphrase has not arrived yet", async () => {
  const earlier = setUpMachine();
  await runBootstrap(earlier.given);
  const { of, given } = setUpMachine(`${document}    wipe: true\n`, earlier.luks.describe());
  of.host.drop("/media/key/vault");
  expect(await runBootstrap(given)).toBe(1);
  expect(of.state.operations.list()).toMatchObject([
    { steps: [], failureReason: expect.stringContaining("keep or erase") },
  ]);
});
