/** Tests what `--yes`, or a missing terminal, does not agree to. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { backUpCluster, replaceMachines } from "../cluster-model/lost-site.ts";
import { createRunningCluster } from "../cluster-model/running-cluster.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import type { StoryNode } from "./story-node.ts";

setDefaultTimeout(300_000);

const RECORD = "/home/ann/.corium/clusters/shop.json";

async function loseSite() {
  const site = await createRunningCluster({});
  const backup = await backUpCluster(site, site.file);
  await replaceMachines(site, site.file.entries);
  return { ...site, backup };
}

describe("a lost site that is applied without --restore", () => {
  test("is refused if the store knows the cluster", async () => {
    const { status, output, events } = await (await loseSite()).apply();
    expect([status, events]).toEqual([1, []]);
    expect(output).toContain("add --restore to restore it from its backup");
  });

  test("is refused with a new store, and can then be restored", async () => {
    const site = await loseSite();
    await site.operator.files.remove(RECORD);
    for (const flags of ["", "--prefer file"]) {
      const { status, output, events } = await site.apply(flags);
      expect([status, events]).toEqual([1, []]);
      expect(output).toContain(`EMPTY cluster, but backups of this cluster exist: ${site.backup}`);
      expect(output).toMatch(/cctl cluster apply -f cluster.yaml.* --restore[^]* pass --prefer m1:datastore=file/);
    }
    expect((await site.apply("--restore --powered-off m1")).output).toContain(
      `restored the cluster from ${site.backup}`,
    );
  });

  test("starts over if the operator chooses that", async () => {
    const site = await loseSite();
    await site.operator.files.remove(RECORD);
    site.cluster.etcd.clear();
    site.cluster.nodes.clear();
    const { status, output } = await site.apply("--prefer m1:datastore=file");
    expect([status, site.machine("m1").isInService], output).toEqual([0, true]);
  });
});

test.each(["m1:datastor=disk", "shop/db=backup"])("a restore is refused with --prefer %s", async (choice) => {
  const site = await loseSite();
  const { status, output, events } = await site.apply(`--restore --powered-off m1 --prefer ${choice}`);
  expect([status, events]).toEqual([1, []]);
  expect(output).toContain(`error: --prefer ${choice} matches nothing in this plan`);
});

describe("a node that is claimed with a document", () => {
  let site: ClusterSite;
  beforeEach(() => void (site = createClusterSite()));
  afterEach(() => site.close());

  const WIPING = "role: single\ninstall: { disk: { type: nvme }, wipe: true }\n";
  const DISK = "/dev/vda: system; WILL BE ERASED; contains ext4";
  const bootLive = () => site.boot("c1", 11, { isLive: true, isClaimed: false });

  function enroll(
    node: StoryNode,
    text: string,
    { flags = "", answers }: { flags?: string; answers?: readonly string[] } = {},
  ) {
    site.operator.put("node.yaml", text);
    const proof = `--code ${node.code()} --fingerprint ${node.fingerprint}`;
    return site.cctl(`enroll ${node.address} ${proof} --config node.yaml ${flags}`.trim(), answers && { answers });
  }

  test.each([{}, { answers: ["n"] }])("enroll shows a disk, and does not wipe it with %j", async (consent) => {
    const node = await bootLive();
    const { status, out, err } = await enroll(node, WIPING, consent);
    expect([status, site.log, node.state.documents.list()]).toEqual([1, [], []]);
    expect(out).toContain(DISK);
    const next = /to send it, run: cctl (.*)/.exec(err)?.[1];
    expect([(await site.cctl(`${next} --yes`)).status, site.log]).toEqual([0, ["join c1"]]);
  });

  test.each([{ flags: "--yes" }, { answers: ["y"] }])("enroll shows a disk, and wipes it with %j", async (consent) => {
    const { status, out } = await enroll(await bootLive(), WIPING, consent);
    expect([status, site.log]).toEqual([0, ["join c1"]]);
    expect(out).toContain(DISK);
  });

  test("enroll asks before wiping if the node already has a document, and so cannot show its disks first", async () => {
    const node = await bootLive();
    const own = { kind: "found", text: "role: single\n", origin: "a seed" } as const;
    Object.assign(node.services.config, { findOwn: async () => own });
    const { status, err } = await enroll(node, WIPING);
    expect([status, node.state.claim.get()]).toEqual([1, undefined]);
    expect(err).toContain("cannot show its disks first");
    expect([(await enroll(node, WIPING, { flags: "--yes" })).status, site.log]).toEqual([0, ["join c1"]]);
  });

  test("enroll lets only a known machine join with values that a newer rule refuses", async () => {
    const text = "role: worker\njoin: { tokenFrom: { file: /srv/token } }\nupgrades: { automatic: apply }\n";
    const node = await site.boot("w1", 21, { isClaimed: false });
    expect(await enroll(node, text)).toMatchObject({ status: 1, err: expect.stringContaining("error: upgrades") });
    await site.cctl(`trust ${node.address} --fingerprint ${node.fingerprint}`);
    const { status, all } = await enroll(node, text);
    expect([status, node.state.documents.latest()?.text], all).toEqual([0, text]);
  });
});
