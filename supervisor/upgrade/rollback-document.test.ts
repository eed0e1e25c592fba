import { expect, test } from "bun:test";
import { parseDocumentCached } from "../../test/support/two-slots-node.ts";
import { NEW_RELEASE, OLD_RELEASE, TwoSlotMachine } from "../../test/support/two-slots.ts";

test.each(["sqlite", "etcd", "worker"] as const)(
  "a rollback to a release that cannot read the document names the field and changes nothing (%s)",
  async (kind) => {
    const node = new TwoSlotMachine({ leastSleepMs: 60_000, kind });
    await node.upgrade(NEW_RELEASE);
    const readState = () => [node.files(), node.state.baseline.get(), node.env().good];
    const [before, k0sStartCount, ports] = [readState(), node.k0sStarts.length, node.ports.bind(node)];
    const parseAsOldRelease = (text: string) => parseDocumentCached(`${text}\nlaterField: true\n`);
    node.ports = () => ({ ...ports(), ...(node.running === OLD_RELEASE && { parse: parseAsOldRelease }) });
    await node.start("rollback");
    expect([node.running, node.last()?.phase]).toEqual([NEW_RELEASE, "rolled-back"]);
    expect(node.last()?.failureReason).toMatch(/cannot read the node's applied document[^]*laterField/);
    expect(readState()).toEqual(before);
    expect(node.k0sStarts.slice(k0sStartCount).map(({ release }) => release)).toEqual([NEW_RELEASE]);
  },
  120_000,
);
