/**
 * Test cases: an existing cluster is not created again, refuses a node with a member's name, and lets a controller
 * leave.
 */
import { expect } from "bun:test";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { FIRST_BOOT_TIMEOUT_MS } from "../../../sandbox/container/cluster.ts";
import {
  FLEET_CONTROLLERS,
  buildExpectedEtcdMembers,
  type HaFleet,
  LIST_K0S_SETUP_SCRIPT,
  listEtcdMembers,
  type FleetNodeName,
  powerOnController,
  FLEET_ROLES,
  waitForFleetStatus,
  FLEET_WORKER,
} from "./fleet.ts";
import { waitForStableVipHolder } from "./virtual-ip.ts";

const REFUSAL_TIMEOUT_MS = 180_000;

async function expectRefusedBeforeAnyChange(fleet: HaFleet, number: number, document: string, message: RegExp) {
  const machine = await fleet.enroll(`twin${number}`, number, document);
  try {
    await machine.console.expect(message, REFUSAL_TIMEOUT_MS);
    expect(await machine.shell.must(LIST_K0S_SETUP_SCRIPT)).toBe("corium");
  } finally {
    await fleet.lab.destroy(machine);
  }
}

export async function expectDuplicateNamesRefused(fleet: HaFleet): Promise<void> {
  const joinAs = async (name: FleetNodeName, number: number, message: RegExp): Promise<void> => {
    const tokenName = `twin${number}`;
    await fleet.publishToken(tokenName, FLEET_ROLES[name]);
    await expectRefusedBeforeAnyChange(fleet, number, fleet.documentOf(name, { tokenName }), message);
  };
  await Promise.all([
    joinAs(FLEET_WORKER, 15, /a node named 'n14' already exists in the cluster: machine \w{32}/),
    joinAs("n13", 16, /etcd already has a member 'n13' at 10\.0\.2\.13/),
  ]);
  expect(await listEtcdMembers(fleet.node("n11"))).toEqual(buildExpectedEtcdMembers(FLEET_CONTROLLERS));
}

export async function expectReinstalledFirstControllerRefused(fleet: HaFleet): Promise<void> {
  const founder = fleet.node("n11");
  // cctl records only one machine per address, so its store is restored afterwards.
  const [store, saved] = [join(fleet.operator.directory, "store"), join(fleet.operator.directory, "saved-store")];
  cpSync(store, saved, { recursive: true });
  await founder.cut();
  try {
    await fleet.must("forget", "n11");
    await expectRefusedBeforeAnyChange(fleet, 11, fleet.documentOf("n11"), /this cluster already exists: /);
  } finally {
    cpSync(saved, store, { recursive: true });
    await powerOnController(fleet, founder);
  }
}

export async function expectResetControllerLeavesEtcd(fleet: HaFleet): Promise<void> {
  const leaving = fleet.node("n13");
  await fleet.must("reset", "n13", "--yes", "--confirm", "n13");
  await leaving.console.expect(/waiting: a claim with a new document: this node was reset/, FIRST_BOOT_TIMEOUT_MS);
  expect(await listEtcdMembers(fleet.node("n11"))).toEqual(buildExpectedEtcdMembers(["n11", "n12"]));
  expect(await leaving.shell.must(LIST_K0S_SETUP_SCRIPT)).toBe("corium");
  expect(["n11", "n12"]).toContain((await waitForStableVipHolder(fleet)).name);
  for (const name of ["n11", "n12", FLEET_WORKER] as const)
    expect((await waitForFleetStatus(fleet, name)).phase).toBe("in-service");
}
