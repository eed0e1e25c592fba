/** Tests the join of a controller that has the next minor version of Kubernetes. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { hasK0sConsentFor } from "../../state/k0s-consent.ts";
import { type FakeBackups, installFakeBackups } from "../support/fake-backups.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";

setDefaultTimeout(120_000);

const CONTROLLER = `role: controller
node: { name: c2 }
cluster: { name: shop, endpoint: 10.0.0.50 }
join: { tokenFrom: { file: /etc/corium/secrets/join-token } }
`;

let site: ClusterSite;
let backups: FakeBackups;
beforeEach(async () => {
  site = createClusterSite();
  const { machine, state, services } = await site.boot("c1", 11);
  (await site.boot("c2", 12)).k0s.version = "v1.37.2+k0s.1";
  site.write(["c1"]);
  await site.apply();
  const authority = machine.text("/var/lib/k0s/pki/ca.crt") ?? "";
  backups = installFakeBackups(machine, state);
  backups.members.delete("kine-state-backup.db");
  backups.members.set("etcd-snapshot.db", "objects");
  machine.put("/var/lib/k0s/pki/ca.crt", authority);
  Object.assign(site.node("c1").k0s.controlPlane, { peerUrls: new Map([["c1", "https://127.0.0.11:2380"]]) });
  Object.assign(services, { backups: backups.ports });
  site.operator.put("c2.yaml", CONTROLLER);
});
afterEach(() => site.close());

function hasConsent(): boolean {
  const { meta, documents } = site.node("c2").state;
  return hasK0sConsentFor(meta, documents.latest()?.sha256 ?? "");
}

test.each(["cluster apply -f cluster.yaml", "cluster replace old NEW -f c2.yaml --via c1"])(
  "%s needs --kubernetes, and sends the document only after a backup",
  async (line) => {
    site.write(["c1", "c2"]);
    const command = `${line.replace("NEW", site.node("c2").address)} --yes`;
    expect((await site.cctl(command)).all).toMatch(/release with k0s v1\.36; .*--kubernetes/);
    backups.refusal = "disk full";
    expect((await site.cctl(`${command} --kubernetes`)).all).toContain("failed to back up c1");
    expect(site.node("c2").state.documents.latest()).toBeUndefined();
    backups.refusal = undefined;
    // A backup is named after the time, which stands still on a fake machine.
    await site.node("c1").machine.clock.sleep(1000);
    const { status, all } = await site.cctl(`${command} --kubernetes`);
    expect([status, site.etcdMembers(), hasConsent()], all).toEqual([0, ["c1", "c2"], true]);
    expect(all).toMatch(
      /k0s: v1\.36\.3\+k0s\.2 → v1\.37\.2\+k0s\.1, a minor version change\n.*only a restore can undo/,
    );
  },
);

test("cctl apply --kubernetes sends the consent with the document", async () => {
  await site.cctl(`apply ${site.node("c2").address} -f c2.yaml --kubernetes --yes`);
  expect(hasConsent()).toBe(true);
});
