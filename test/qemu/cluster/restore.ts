/** Three controllers are lost, and their backup is all that a fourth machine gets. */
import { expect } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { addressesOf, prepareMember } from "../harness/cluster.ts";
import {
  claim,
  CONTROLLERS,
  directory,
  document,
  etcdMembers,
  eventually,
  image,
  joining,
  letJoin,
  LONG_MS,
  member,
  members,
  on,
  operator,
  roles,
  site,
  VIP,
} from "./fleet.ts";

const SPARE = 15;
const RETURNING = [12, 13];
const AFTERWARDS = [...RETURNING, SPARE];
const BACKUP = join(operator.directory, "fleet.age");

const put = (text: string): Promise<string> => {
  const object = `{apiVersion: v1, kind: ConfigMap, metadata: {name: stock, namespace: default}, data: {text: ${text}}}`;
  return on(12, `printf %s '${object}' | k0s kubectl apply -f -`);
};
const stockOn = (number: number): Promise<string> =>
  eventually(`an answer of n${number}`, () =>
    on(number, "k0s kubectl get configmap stock -n default -o 'jsonpath={.data.text}'"),
  );

export async function backUp(): Promise<void> {
  await put("saved");
  await operator.must(["backup", "n11", "--file", BACKUP], LONG_MS);
  await put("lost");
}

export async function restoreOntoSpare(): Promise<void> {
  for (const number of CONTROLLERS) await member(number).kill();
  const text = document("controller+worker", SPARE, "", AFTERWARDS);
  const spare = await prepareMember(image, directory, { name: `n${SPARE}`, number: SPARE, site, document: text });
  members.push(spare);
  await spare.start();
  await claim(spare);
  writeFileSync(join(operator.directory, "spare.yaml"), text);
  const said = await operator.must(["restore", spare.name, BACKUP, "--config", "spare.yaml", "--yes"], LONG_MS);
  process.stdout.write(said);
  for (const number of CONTROLLERS) expect(said).toContain(member(number).address);
  expect(await stockOn(SPARE)).toBe("saved");
  expect(await etcdMembers(SPARE)).toEqual({ n15: "https://192.168.77.15:2380" });
  await eventually("the shared address", async () => (await addressesOf(spare)).find((each) => each === VIP));
}

export async function formerOnesStandDown(): Promise<void> {
  for (const number of RETURNING) await member(number).start();
  for (const number of RETURNING) {
    await member(number)
      .vm()
      .console.expect(/problem: the cluster was restored on n15/, LONG_MS);
    await member(number).vm().shell.waitReady(LONG_MS);
    // Whether its own question or the restored node's greeting comes first: that one stops the unit, which then counts as failed.
    await on(number, `while [ -n "$(systemctl show -P Job k0scontroller)" ]; do sleep 1; done`);
    expect(await on(number, "systemctl show -P ActiveState k0scontroller")).toMatch(/^(inactive|failed)$/);
    expect(await on(number, "ss -Hltn sport = :2380 or sport = :6443")).toBe("");
    expect(await addressesOf(member(number))).not.toContain(VIP);
  }
  expect(await stockOn(SPARE)).toBe("saved");
}

export async function joinAnew(): Promise<void> {
  const returning = roles.filter(([number]) => RETURNING.includes(number));
  await Promise.all(
    returning.map(async ([number, role]) => {
      const former = member(number);
      rmSync(join(directory, "tokens", former.name));
      await operator.must(["reset", former.name, "--destroy-cluster", "--yes", "--confirm", former.name], LONG_MS);
      await former.vm().console.expect(/reboot: Restarting system/, LONG_MS);
      await former.vm().console.expect(/this node was reset/, LONG_MS);
      await claim(former, document(role, number, joining(former.name), AFTERWARDS));
    }),
  );
  for (const number of RETURNING) await letJoin(number, SPARE);
  expect(Object.keys(await etcdMembers(SPARE)).toSorted()).toEqual(["n12", "n13", "n15"]);
  for (const number of RETURNING) expect(await stockOn(number)).toBe("saved");
}
