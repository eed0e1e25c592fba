/** Gives a fake machine the array of an earlier installation, whose files appear only once it is mounted at /var/lib/k0s. */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { runBootstrap } from "../../supervisor/first-boot/bootstrap.ts";
import { type FirstBootMachine, createFakeBootstrapServices, createFirstBootMachine } from "./first-boot.ts";
import { SAMPLE_CLUSTER_CA } from "./restoring.ts";

export const K0S_ARRAY =
  "raid: [{ name: data, level: 1, devices: [{ serial: A }, { serial: B }], mountPoint: /var/lib/k0s }]";

/** The paths are relative to /var/lib/k0s. */
export type DiskFiles = Readonly<Record<string, string | Uint8Array>>;

export const SURVIVING_SQLITE: DiskFiles = { "db/state.db": "survivor", "pki/ca.crt": SAMPLE_CLUSTER_CA };

/** The files are from a killed etcd 3.6.14 at 192.168.1.10, without the zeros at their end. */
export const readSampleEtcdDatabase = (name: "one-member" | "two-members"): Buffer =>
  gunzipSync(readFileSync(`${import.meta.dir}/../../k0s/cluster/testdata/etcd-3.6-${name}.db.gz`));

let earlier: Promise<FirstBootMachine> | undefined;

async function installEarlierMachine(): Promise<FirstBootMachine> {
  const machine = createFirstBootMachine(`role: single\n${K0S_ARRAY}\n`);
  if ((await runBootstrap(createFakeBootstrapServices(machine))) !== 0) throw new Error("the first boot failed");
  return machine;
}

export async function attachSurvivingDisk(machine: FirstBootMachine, files: DiskFiles): Promise<void> {
  machine.inventory = (await (earlier ??= installEarlierMachine())).inventory;
  const { host } = machine;
  const storage = host.programs.get("storage");
  if (storage === undefined) throw new Error("the machine has no storage");
  const mount = { target: "/var/lib/k0s", source: "/dev/md0", fstype: "ext4", size: 2 ** 40, avail: 2 ** 40, used: 0 };
  let hidden = Object.entries(files);
  host.programs.set("storage", (call, fake) => {
    if (call.argv[1] === "disk:mount") {
      for (const [path, content] of hidden) host.put(`/var/lib/k0s/${path}`, content);
      host.programs.set("findmnt", () => JSON.stringify({ filesystems: [mount] }));
      host.sync();
      hidden = [];
    }
    return storage(call, fake);
  });
}
