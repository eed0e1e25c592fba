/** A growth scenario in which a node gains data disks and keeps the data on its existing ones. */
import { expect } from "bun:test";
import { GROWTH_POWER_LOSSES, type GrowthScenario } from "../harness/power-loss-growth.ts";
import { renderFakePodScript } from "../harness/pings.ts";

const SLOW_MS = 300_000;

/** The disk serials: one for the first boot, one that is added undisturbed, and one for each power loss. */
export const SERIALS = Array.from({ length: GROWTH_POWER_LOSSES.length + 2 }, (_, at) => `data${at}`);
const upTo = (number: number): readonly string[] => SERIALS.slice(0, number + 2);

const documentWith = (names: readonly string[]): string => `role: single
node: { name: node1 }
api: { enabled: true }
disks:
${names.map((name) => `  - { name: ${name}, device: { serial: ${name} }, mountPoint: /srv/${name} }\n`).join("")}`;

/** The scenario for `runGrowthWithPowerLosses`: each step runs `cctl disk add` for one more disk. */
export const GROWTH: GrowthScenario = {
  name: "disk",
  kind: "disk-add",
  document: documentWith(upTo(-1)),
  layWorkload: (node) => node.shell.must(renderFakePodScript(1), SLOW_MS).then(() => "10.0.2.15"),
  async prepare(node, number) {
    const last = `/srv/${SERIALS[number]}`;
    await node.shell.must(`mountpoint ${last} && echo ${last} >${last}/precious && sync`, SLOW_MS);
    const file = node.file("grown.yaml", documentWith(upTo(number)));
    return () => node.operator.must(["disk", "add", "node1", "--file", file, "--yes"], SLOW_MS);
  },
  async expectGained(node, number) {
    const mountPoints = upTo(number).map((name) => `/srv/${name}`);
    await node.shell.must(`for each in ${mountPoints.join(" ")}; do mountpoint $each || exit 1; done`, SLOW_MS);
    expect((await node.shell.must("cat /srv/*/precious", SLOW_MS)).split("\n").toSorted()).toEqual(
      mountPoints.slice(0, -1).toSorted(),
    );
  },
  /** Once its first step is recorded, the operation resumes by itself after a power loss. */
  async validate(_node, _number, { phase, steps, failureReason }) {
    if (steps.length > 0) expect(failureReason).toBeUndefined();
    return phase === "succeeded";
  },
};
