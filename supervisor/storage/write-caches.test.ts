import { expect, test } from "bun:test";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createArrayWatcher } from "./array-watch.ts";

const pair = (name: string): string => `name: ${name}, level: 1, devices: [{ serial: ${name}1 }, { serial: ${name}2 }]`;
const text = `role: single
raid:
  - { ${pair("bare")}, filesystem: none }
  - { ${pair("crypt")}, filesystem: none }
  - { ${pair("data")}, mountPoint: /srv/data }
luks: [{ name: vault, device: /dev/md/crypt, mountPoint: /srv/vault }]
`;

/** Polls once for each list of members, and returns the calls of the script and the node's events about caches. */
async function watchMembers(polls: string[], stdout = "") {
  const [state, ending, calls] = [createInMemoryState(), new AbortController(), [] as string[]];
  const host = fakeHost({
    programs: {
      mdadm: () => "",
      "/usr/lib/corium/arrays": ({ argv }) => (
        calls.push(argv.slice(1).join(" ")),
        { exitCode: stdout ? 1 : 0, stdout }
      ),
    },
  });
  state.documents.add({ text, atMs: 1, requester: { kind: "document" }, origin: "apply" });
  state.owned.put({ kind: "raid", name: "bare", uuid: "557c5b94:881be2de:bc5f369b:49d8761f", disks: [] });
  const sleep = async (): Promise<void> => {
    const members = polls.shift();
    if (members === undefined) ending.abort();
    else host.put("/proc/mdstat", `md127 : active raid1 ${members}\n      1 blocks super 1.2 [2/2] [UU]\n`);
  };
  await sleep();
  await createArrayWatcher({
    host: { ...host, clock: { ...host.clock, sleep } },
    state,
    identities: async () => new Map(),
    memoryPath: "/run/corium/arrays.json",
    emit: () => undefined,
  }).watch(ending.signal);
  return { calls, events: state.events.last().filter(({ kind }) => kind === "array-write-cache") };
}

test("turns the caches off only under an array that nothing else protects, and again after a disk is replaced", async () => {
  expect(await watchMembers(["vdb[0] vdc[1]", "vdb[0] vdc[1]", "vdb[0] vdd[2]"])).toEqual({
    calls: ["write-through bare", "write-through bare"],
    events: [],
  });
});

test("reports a disk that keeps its cache on once", async () => {
  const { events } = await watchMembers(["vdb[0] vdc[1]", "vdb[0] vdd[2]"], "array bare: vdb refused\n");
  expect(events).toMatchObject([
    { severity: "warning", message: expect.stringContaining("vdb refused; a power loss") },
  ]);
});
