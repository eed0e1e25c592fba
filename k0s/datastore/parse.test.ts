import { expect, test } from "bun:test";
import { parseEtcdStatus, parseResourceSizes } from "./parse.ts";

const readSample = (name: string): Promise<string> => Bun.file(`${import.meta.dir}/testdata/${name}`).text();

test("parses the status of a full etcd 3.6, with IDs that exceed a JSON number", async () => {
  expect(parseEtcdStatus(await readSample("etcd-status-nospace.txt"))).toEqual({
    clusterId: "13787635639314127694",
    memberId: "5837466353634755924",
    isLeader: true,
    revision: "220",
    sizeBytes: 24_600_576,
    inUseBytes: 20_062_208,
    quotaBytes: 25_165_824,
    alarms: [{ memberId: "5837466353634755924", name: "NOSPACE" }],
  });
});

test("a status without a size is not read as an empty database", async () => {
  const status = await readSample("etcd-status-nospace.txt");
  expect(parseEtcdStatus(status.replace('"dbSize"', '"other"'))).toBeUndefined();
});

test("lists the resources for which the API server has a size estimate", async () => {
  const sizes = parseResourceSizes(await readSample("resource-sizes.txt"));
  expect(sizes).toEqual([{ resource: "configmaps", sizeBytes: 19_807_632 }]);
});
