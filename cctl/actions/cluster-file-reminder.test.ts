/** Tests the commands that need real disks or Helm. test/stories/cluster-file-edits.test.ts has the others. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { setUpCctlWithScriptedNode } from "../../test/support/one-node.ts";

setDefaultTimeout(120_000);

const BEFORE = "role: single\naddons: [{ name: lb, chart: oci://r.example/lb, version: 1.0.0 }]\n";
const AFTER = `${BEFORE}disks: [{ name: data, device: { serial: A }, mountPoint: /srv/data }]\n`;

async function setUpManagedNode(phase = "succeeded") {
  let document = BEFORE;
  const plan = {
    steps: [],
    consequences: [],
    volumes: [],
    warnings: [],
    disks: [],
    confirmation: "p",
    operation: "op1",
  };
  const site = await setUpCctlWithScriptedNode(({ path }) => {
    if (path === "/v1/disks/add") document = AFTER;
    if (path === "/v1/config") return { body: { document } };
    return {
      body: path.startsWith("/v1/operations/op1") ? `${JSON.stringify({ id: "op1", phase, steps: [] })}\n` : plan,
    };
  });
  const record = { machines: { shop: { fingerprint: site.node.fingerprint } } };
  site.host.put("/home/ann/.corium/clusters/shop.json", JSON.stringify(record));
  site.host.put("node.yaml", AFTER);
  return site;
}

test("disk add prints the new entry", async () => {
  using site = await setUpManagedNode();
  expect((await site.cctl("disk add n1 -f node.yaml --yes")).out).toEndWith(
    "  all: { disks: [ { name: data, device: { serial: A }, mountPoint: /srv/data } ] }\n",
  );
});

test("addon remove names the entry to remove", async () => {
  using site = await setUpManagedNode();
  expect((await site.cctl("addon remove n1 lb --yes")).out).toEndWith("Remove addons[lb] from the file for shop.\n");
});

test("a failed addon remove asks for no edit", async () => {
  using site = await setUpManagedNode("failed");
  expect(await site.cctl("addon remove n1 lb --yes")).toMatchObject({
    status: 1,
    all: expect.not.stringContaining("cluster file"),
  });
});
