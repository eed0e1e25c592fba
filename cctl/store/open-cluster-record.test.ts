import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { openClusterRecord } from "./open-cluster-record.ts";
import { openCctlStore } from "./store.ts";

test("two runs that start together get separate records for clusters of one name", async () => {
  const { files } = fakeHost();
  const open = async () => {
    const opened = await openClusterRecord(
      { files, store: openCctlStore(files, "/s") },
      { name: "shop", machines: [] },
    );
    if (!opened.ok) throw new Error(opened.error.message);
    return opened.value;
  };
  const records = [await open(), await open()];
  for (const record of [...records, ...records]) await record.save([]);
  expect(records.map((record) => record.localName())).toEqual(["shop", "shop@2"]);
});
