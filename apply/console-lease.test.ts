/** Tests what an apply does to the DHCP lease that was added at the console. */
import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { fail } from "../lib/core/app-error.ts";
import { addConsoleLease } from "../provision/console-address/lease.ts";
import { CONSOLE_LEASE_FILE } from "../render/network.ts";
import { cleanUpApplyTestNodes, createApplyTestNode } from "../test/support/apply-test-node.ts";
import { fakeNetwork } from "../test/support/fake-network.ts";
import { handleApplyRequest } from "./service/serve.ts";
import { confirmOrCancelApply } from "./waiting.ts";

setDefaultTimeout(60_000);
afterEach(cleanUpApplyTestNodes);

const [STATIC, LEASE] = ["198.51.100.10/24", "192.0.2.50/24"];
const documentWith = (link: string, fields = ""): string =>
  `role: single\nnode: {name: n1}\nlinks: [{match: eno1, addresses: [${STATIC}], ${link}}]\n${fields}\n`;
const OLD_GATEWAY = "gateway: 198.51.100.1";
const NEW_GATEWAY = "gateway: 198.51.100.254";

async function createLeasedNode() {
  const service = createApplyTestNode(documentWith(OLD_GATEWAY));
  const { fake, dependencies } = service;
  const network = fakeNetwork(fake);
  Object.assign(dependencies, { holdFor: () => new Promise(() => undefined), lastConnection: () => 1 });
  expect(await addConsoleLease(fake, "eno1")).toEqual({ ok: true, value: "192.0.2.50" });
  const request = { requester: { kind: "local" }, acknowledgesPatch: false, isDryRun: false } as const;
  const post = (text: string, more: object = { confirmWithinMs: 60_000 }) =>
    handleApplyRequest(dependencies, { ...request, text, ...more });
  return { ...service, network, post };
}

test.each([
  ["confirm", [STATIC]],
  ["take-back", [STATIC, LEASE]],
] as const)("new links end the lease before the decision, and %s leaves %j", async (word, expected) => {
  const { post, network, dependencies } = await createLeasedNode();
  const outcome = await post(documentWith(NEW_GATEWAY));
  expect(outcome).toMatchObject({ answer: { status: "awaiting-confirmation", endingLease: "192.0.2.50" } });
  expect(network.addressesOf("eno1")).toEqual([STATIC]);
  const id = outcome.kind === "answer" ? (outcome.answer.operation ?? "") : "";
  await confirmOrCancelApply(dependencies, id, { word, decidedBy: { connection: 2, isFromNewCa: false } });
  expect(network.addressesOf("eno1")).toEqual([...expected]);
  expect(Object.keys(dependencies.state.baseline.get()?.rendered ?? {})).not.toContain(CONSOLE_LEASE_FILE);
});

test("an apply that leaves the links alone keeps the lease", async () => {
  const { post, network } = await createLeasedNode();
  const outcome = await post(documentWith(OLD_GATEWAY, "dns: {servers: [192.0.2.1]}"), {});
  expect(outcome).toMatchObject({ answer: { status: "reconciled" } });
  expect(network.addressesOf("eno1")).toEqual([STATIC, LEASE]);
});

test("links with DHCP take the lease over", async () => {
  const { post, network, fake } = await createLeasedNode();
  const outcome = await post(documentWith("dhcp4: true"));
  expect(outcome).toMatchObject({ answer: { status: "awaiting-confirmation" } });
  expect(outcome).not.toHaveProperty("answer.endingLease");
  expect([fake.text(CONSOLE_LEASE_FILE), network.addressesOf("eno1")]).toEqual([undefined, [STATIC, LEASE]]);
});

test("new links are refused if the lease's file, which would hide them, cannot be read", async () => {
  const { post, fake, dependencies } = await createLeasedNode();
  const readText: typeof fake.files.readText = async (path, options) =>
    path === CONSOLE_LEASE_FILE ? fail("EIO", "input/output error") : fake.files.readText(path, options);
  Object.assign(dependencies, { host: { ...dependencies.host, files: { ...fake.files, readText } } });
  expect(await post(documentWith(NEW_GATEWAY))).toMatchObject({ kind: "refused", status: 503 });
});
