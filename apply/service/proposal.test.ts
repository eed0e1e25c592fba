/** Tests documents that an earlier release accepted and this release would refuse. */
import { afterEach, expect, test } from "bun:test";
import { createApplyTestNode, cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import { handleApplyRequest } from "./serve.ts";

afterEach(cleanUpApplyTestNodes);

const stack = (name: string, data = "1"): string =>
  `  - {name: ${name}, files: [{name: a.yaml, content: "{apiVersion: v1, kind: ConfigMap, metadata: {name: c}, data: {k: '${data}'}}"}]}\n`;
const other = `  - {name: before, files: [{name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: n}}"}]}\n`;
const document = (...stacks: readonly string[]): string =>
  `role: single\nnode: {name: n1}\nmanifests:\n${stacks.join("")}`;

test("warns about an existing object without a namespace, but refuses a new or changed one", async () => {
  const one = createApplyTestNode(document(stack("old")));
  const apply = (text: string) =>
    handleApplyRequest(one.dependencies, {
      text,
      requester: { kind: "local" },
      acknowledgesPatch: false,
      isDryRun: true,
    });
  const at = (path: string, severity: string) => expect.objectContaining({ path, severity });
  expect(await apply(document(other, stack("old")))).toMatchObject({
    answer: { status: "planned", warnings: [at("manifests[1].files[0].content", "warning")] },
  });
  expect(await apply(document(stack("old", "2")))).toMatchObject({
    status: 400,
    body: { problems: [at("manifests[0].files[0].content", "error")] },
  });
});

const CONTROLLER = "role: controller\nnode: {name: n1}\n";
const plan = (running: string, proposed: string) =>
  handleApplyRequest(createApplyTestNode(CONTROLLER + running).dependencies, {
    text: `${CONTROLLER}${proposed}manifests:\n${other}`,
    requester: { kind: "local" },
    acknowledgesPatch: false,
    isDryRun: true,
  });

test.each([
  ["install.disk.serial", "install: {disk: {type: nvme, serial: }}\n"],
  ["disks[0].device.serial", "disks: [{name: a, device: {type: ssd, serial: }}]\n"],
  ["join.token", "join: {token: }\n"],
  ["join", "join:\n  # token: later\n"],
  ["api.operatorCA", "api:\n  operatorCA:\n"],
])("a node that already runs with an unset %s accepts other changes with a warning", async (path, text) => {
  expect(await plan(text, text)).toMatchObject({
    answer: { status: "planned", warnings: expect.arrayContaining([expect.objectContaining({ path })]) },
  });
});

test.each([
  ["install.disk.serial", "install: {disk: {type: nvme, serial: S1}}\n"],
  ["disks[1].device.serial", "disks: [{name: a, device: {type: ssd}}, {name: b, device: {type: ssd, serial: S1}}]\n"],
])("refuses unsetting %s after it had a value", async (path, text) => {
  expect(await plan(text, text.replace("S1", ""))).toMatchObject({
    status: 400,
    body: { problems: expect.arrayContaining([expect.objectContaining({ path, severity: "error" })]) },
  });
});
