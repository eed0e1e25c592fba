/** Tests restores on a machine that is reachable only at the address from its console. */
import { describe, expect, test } from "bun:test";
import { setConsoleAddress } from "../../provision/console-address/set-address.ts";
import { fakeNetwork } from "../../test/support/fake-network.ts";
import { SINGLE, createMachine } from "../../test/support/restore-machine.ts";
import { SQLITE_DATASTORE_PATH, createDecryptedBackup, uploadAndRestoreBackup } from "../../test/support/restoring.ts";

const ADDRESS = "192.0.2.10/24";

describe.each([{}, { vlan: 7 }])("with an address from the console (%j)", (tag) => {
  async function restore(document: string, running?: string) {
    const machine = await createMachine(running);
    const network = fakeNetwork(machine.host);
    network.lease = undefined;
    const setting = { interface: "eno1", address: ADDRESS, gateway: "192.0.2.1", ...tag };
    await setConsoleAddress(machine.host, setting, { replacesKeptLinks: false });
    const response = await uploadAndRestoreBackup(machine.api, await createDecryptedBackup({}, { document }));
    expect(response).toMatchObject({ status: 202 });
    const addresses = () => ["eno1", ...network.devices.keys()].flatMap((name) => network.addressesOf(name));
    return { ...machine, addresses };
  }

  test("a new machine is restored at that address", async () => {
    const { host, firstBoot, addresses } = await restore(SINGLE);
    expect(await firstBoot()).toBe(0);
    expect([host.text(SQLITE_DATASTORE_PATH), addresses()]).toEqual(["as in the backup", [ADDRESS]]);
  });

  test("a new machine returns to it if the backup's links are those of another site", async () => {
    const links = "links: [{match: eno1, addresses: [198.51.100.2/24], gateway: 198.51.100.1}]\n";
    const { firstBoot, addresses } = await restore(SINGLE + links);
    expect([await firstBoot(), addresses()]).toEqual([1, [ADDRESS]]);
  });

  test("a node in service keeps it", async () => {
    const { host, ended, addresses } = await restore(SINGLE, SINGLE);
    expect(await ended()).toMatchObject({ phase: "succeeded" });
    expect([host.text(SQLITE_DATASTORE_PATH), addresses()]).toEqual(["as in the backup", [ADDRESS]]);
  });
});
