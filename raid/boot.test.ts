/** Tests the scripts in iso/rootfs-storage that start arrays at boot, using a fake mdadm and lsblk. */
import { spawnSync } from "node:child_process";
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { arrayDevicePath } from "./argv.ts";
import { renderArrayConfig } from "./render.ts";

// The scripts under test sleep, so the timeout is generous.
setDefaultTimeout(60_000);

const tree = join(import.meta.dir, "../iso/rootfs-storage");
const uuid = "557c5b94:881be2de:bc5f369b:49d8761f";
const dashed = "557c5b94-881b-e2de-bc5f-369b49d8761f";
const directories: string[] = [];
afterAll(() => directories.forEach((directory) => rmSync(directory, { recursive: true, force: true })));

/**
 * Creates a root with one recorded array. The fake `lsblk` shows the given number of members; with `trickle`, one more
 * appears on each poll.
 */
function machine(options: {
  members: number;
  trickle?: boolean;
  /** The number of members once udev has worked off its queue. */
  membersAfterSettle?: number;
  /** What mdadm prints when it assembles. */
  mdadmOutput?: string;
  canStart?: boolean;
  running?: boolean;
  /** The number of members that the kernel reports missing once the array runs. It is 0 if only a spare is absent. */
  degraded?: number;
  /** Further files, by their path in the root. */
  files?: Record<string, string>;
}) {
  const root = mkdtempSync(join(tmpdir(), "corium-arrays-"));
  directories.push(root);
  const put = (path: string, text: string, mode = 0o644): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
    chmodSync(join(root, path), mode);
  };
  const config = renderArrayConfig({ name: "data", uuid, memberCount: 2 });
  put(config.path, config.content);
  put("etc/mdadm/mdadm.conf", "AUTO -all\n");
  mkdirSync(join(root, "run"));
  put("members", String(options.members));
  if (options.running === true) put("sys/block/md127/md/array_state", "active\n");
  const state = join(root, "sys/block/md127/md");
  const start =
    options.canStart === false
      ? "exit 1"
      : `mkdir -p ${state}; echo clean > ${state}/array_state; echo ${options.degraded ?? 1} > ${state}/degraded`;
  put(
    "bin/mdadm",
    `#!/bin/sh\necho "$@" >> ${root}/log\ncase "$1" in\n--detail) echo MD_UUID=${uuid} ;;\n--assemble) printf '${options.mdadmOutput ?? ""}' >&2; ${start} ;;\nesac\n`,
    0o755,
  );
  const probe = options.membersAfterSettle === undefined ? ":" : `echo ${options.membersAfterSettle} > ${root}/members`;
  put("bin/udevadm", `#!/bin/sh\necho "udevadm $1" >> ${root}/log\n${probe}\n`, 0o755);
  const more = options.trickle === true ? `echo $((n + 1)) > ${root}/members` : ":";
  put(
    "bin/lsblk",
    `#!/bin/sh\nn=$(cat ${root}/members)\ni=0\nwhile [ $i -lt $n ]; do echo "/dev/vd$i ${dashed}"; i=$((i+1)); done\necho "/dev/vdz 11111111-881b-e2de-bc5f-369b49d8761f"\n${more}\n`,
    0o755,
  );
  put("sys/block/md127/size", "2048\n");
  put("bin/blkid", "#!/bin/sh\necho 0123-abcd\n", 0o755);
  put("bin/dmsetup", `#!/bin/sh\necho "dmsetup $*" >> ${root}/log\n`, 0o755);
  for (const [path, text] of Object.entries(options.files ?? {})) put(path, text, 0o755);
  return (verb: string, wait = "1") => {
    const result = spawnSync(join(tree, "usr/lib/corium/arrays"), verb.split(" "), {
      encoding: "utf8",
      env: { PATH: `${root}/bin:/usr/bin:/bin`, CORIUM_ROOT: root, CORIUM_WAIT: wait },
    });
    const log = existsSync(join(root, "log")) ? readFileSync(join(root, "log"), "utf8") : "";
    const read = (path: string): string => readFileSync(join(root, path), "utf8");
    return { ...result, read, mdadm: log.split("\n").filter((line) => line !== "" && !line.startsWith("--detail")) };
  };
}

const isAssembleCall = (line: string | undefined): boolean =>
  /^ --config=\S+ --run \/dev\/vd0( \/dev\/vd1)?$/.test(line?.split(`--assemble /dev/md/data --uuid=${uuid}`)[1] ?? "");

describe("arrays assemble", () => {
  test("starts a complete array immediately and silently, by UUID", () => {
    const result = machine({ members: 2 })("assemble", "30");
    expect(result).toMatchObject({ status: 0, stdout: "" });
    expect(result.mdadm.map(isAssembleCall)).toEqual([true]);
  });

  test("waits for a late member", () => {
    const result = machine({ members: 1, trickle: true })("assemble", "30");
    expect(result).toMatchObject({ status: 0, stdout: "" });
    expect(result.mdadm.length).toBe(1);
  });

  test("uses a member that is still in udev's queue at the timeout", () => {
    const result = machine({ members: 1, membersAfterSettle: 2 })("assemble", "0");
    expect(result).toMatchObject({ status: 0, stdout: "" });
    expect(result.mdadm.at(-1)).toEndWith("--run /dev/vd0 /dev/vd1");
  });

  test("passes mdadm's messages on, except that udev is late with the array's link", () => {
    const started = "mdadm: /dev/md/data has been started with 2 drives.\n";
    const mdadmOutput = `${started}mdadm: timeout waiting for /dev/md/data\n`;
    expect(machine({ members: 2, mdadmOutput })("assemble")).toMatchObject({ status: 0, stderr: started });
  });

  test("starts the array degraded after the timeout if a member is missing, and reports it", () => {
    const result = machine({ members: 1 })("assemble");
    expect(result).toMatchObject({ status: 0, stdout: "array data is DEGRADED: started with 1 of 2 members\n" });
    expect(result.mdadm.map((line) => isAssembleCall(line) || line)).toEqual(["udevadm settle", true]);
  });

  test("starts the array after the timeout if a spare is missing, and does not call it degraded", () => {
    const result = machine({ members: 1, degraded: 0 })("assemble");
    expect(result).toMatchObject({ status: 0, stdout: "array data is missing a spare: started with 1 of 2 members\n" });
    expect(result.mdadm.map((line) => isAssembleCall(line) || line)).toEqual(["udevadm settle", true]);
  });

  test("identifies the array by UUID only, never by kernel name", () => {
    const [line = ""] = machine({ members: 2 })("assemble").mdadm;
    expect(line).not.toMatch(/\/dev\/md\d/);
    expect(arrayDevicePath(uuid)).toBe(`/dev/disk/by-id/md-uuid-${uuid}`);
  });

  test("passes only the array's own members, because mdadm can crash on foreign metadata", () => {
    const [line = ""] = machine({ members: 2 })("assemble").mdadm;
    expect(line.split(" --run ")[1]).toBe("/dev/vd0 /dev/vd1");
    // With no members present, mdadm is not run at all.
    const none = machine({ members: 0 })("assemble");
    expect([none.mdadm, none.stdout]).toEqual([
      ["udevadm settle"],
      "failed to start array data: found 0 of 2 members\n",
    ]);
  });

  test("fails and reports the member count if the array cannot start", () => {
    const result = machine({ members: 1, canStart: false })("assemble");
    expect(result).toMatchObject({ status: 1, stdout: "failed to start array data: found 1 of 2 members\n" });
  });

  test("waits for udev after a failed array, so that the next one can be mounted", () => {
    expect(machine({ members: 2, canStart: false })("assemble").mdadm.at(-1)).toBe("udevadm settle");
  });

  test("leaves a running array alone", () => {
    expect(machine({ members: 2, running: true })("assemble").mdadm).toEqual([]);
  });
});

describe("the mapping of an array", () => {
  const unit = { "etc/systemd/system/srv.mount": "[Mount]\nWhat=/dev/disk/by-uuid/0123-abcd\n" };

  test.each([
    ["assemble", false],
    ["assemble", true],
    ["map", true],
  ])("is created for a filesystem with a mount unit: %s, already running: %p", (verb, running) => {
    const { status, mdadm } = machine({ members: 2, running, files: unit })(verb);
    expect([status, mdadm.at(-1)]).toEqual([0, "dmsetup create corium-md-data --table 0 2048 delay /dev/md127 0 0"]);
  });

  test.each([
    ["that a workload uses", {}],
    ["that has one", { ...unit, "dev/mapper/corium-md-data": "" }],
  ])("is not created for an array %s", (_, files) => {
    expect(machine({ members: 2, running: true, files })("map")).toMatchObject({ status: 0, mdadm: [] });
  });

  test("is reported if it cannot be created", () => {
    const result = machine({ members: 2, files: { ...unit, "bin/dmsetup": "#!/bin/sh\nexit 1\n" } })("assemble");
    expect(result).toMatchObject({ status: 1, stdout: "failed to map array data, so its filesystem is not mounted\n" });
  });

  test("takes the by-uuid link only from a filesystem with a mount unit", () => {
    const run = machine({ members: 2, files: unit });
    expect([run("has-unit 0123-abcd").status, run("has-unit 0123").status]).toEqual([0, 1]);
  });
});

test.each([
  ["ppl", 0, "write back", ["--consistency-policy=resync", "--bitmap=internal"]],
  ["resync", 0, "write back", ["--bitmap=internal"]],
  ["ppl", 1, "write back", []],
  ["ppl", 0, "write through", []],
  ["bitmap", 0, "write back", []],
])(
  "a RAID 5 array with the policy %s, %d missing members and a %s cache gets %j",
  (policy, degraded, cache, changes) => {
    const files = {
      "sys/block/md127/md/level": "raid5\n",
      "sys/block/md127/md/consistency_policy": `${policy}\n`,
      "sys/block/md127/slaves/vd0/queue/write_cache": `${cache}\n`,
    };
    const { status, mdadm } = machine({ members: 2, degraded, files })("assemble");
    expect([status, ...mdadm.slice(1)]).toEqual([0, ...changes.map((change) => `--grow /dev/md127 ${change}`)]);
  },
);

describe("write caches", () => {
  const VIRTIO = "sys/class/block/vda/cache_type";
  const SCSI = "sys/class/block/sda/device/scsi_disk/0:0:0:0/cache_type";
  const members = (...names: string[]) =>
    Object.fromEntries(
      names.flatMap((name) => [
        [`sys/block/md127/slaves/${name}`, ""],
        [`sys/class/block/${name}/queue/write_cache`, "write back\n"],
      ]),
    );
  const files = { ...members("vda", "sda"), [VIRTIO]: "write back\n", [SCSI]: "write back\n" };

  test.each([
    ["a workload's array", {}, "write through\n"],
    ["a mounted array", { "etc/systemd/system/srv.mount": "What=/dev/disk/by-uuid/0123-abcd\n" }, "write back\n"],
    ["an encrypted array", { "bin/blkid": "#!/bin/sh\necho crypto_LUKS\n" }, "write back\n"],
  ])("a boot sets the caches under %s, and never stops the flushes", (_, more, cache) => {
    const { status, read } = machine({ members: 2, files: { ...files, ...more } })("assemble");
    expect([status, read(VIRTIO), read(SCSI)]).toEqual([0, cache, cache]);
    expect(read("sys/class/block/vda/queue/write_cache")).toBe("write back\n");
  });

  test("names a disk whose cache stays on, and only touches the named array", () => {
    const run = machine({ members: 2, running: true, files: members("sdb") });
    expect(run("write-through other")).toMatchObject({ status: 0, stdout: "" });
    const stdout = "array data: failed to turn off the write cache of sdb\n";
    expect(run("write-through data")).toMatchObject({ status: 1, stdout });
  });

  test("an NVMe disk gets the 64 bytes of Set Features", () => {
    const sgRaw = { "bin/sg_raw": '#!/bin/sh\necho "$@" >>"$CORIUM_ROOT/log"\n' };
    const run = machine({ members: 2, running: true, files: { ...members("nvme0n1"), ...sgRaw } });
    const bytes = Array.from({ length: 64 }, (_, at) => (at === 0 ? "09" : at === 40 ? "06" : "00"));
    const mdadm = [`--readonly --cmdset=2 /dev/nvme0n1 ${bytes.join(" ")}`];
    expect(run("write-through data")).toMatchObject({ status: 0, mdadm });
  });
});

test("arrays detached: fails a pulled disk in a running array, and ignores a stopped array", () => {
  expect(machine({ members: 2, running: true })("detached").mdadm).toEqual([
    "/dev/md127 --fail detached --remove detached",
  ]);
  expect(machine({ members: 2 })("detached").mdadm).toEqual([]);
});

describe("the storage files in the image", () => {
  test("mdadm.conf assembles nothing, and has the ARRAY line that stops the initramfs hook from replacing it", () => {
    const config = readFileSync(join(tree, "etc/mdadm/mdadm.conf"), "utf8");
    for (const line of ["HOMEHOST <none>", "AUTO -all"]) expect(config.split("\n")).toContain(line);
    expect(config).toMatch(/^ARRAY <ignore> /m);
  });

  test("vendor rules are masked by empty regular files, because the hook ignores symlinks", () => {
    const rules = join(tree, "etc/udev/rules.d");
    const names = readdirSync(rules);
    expect(names).toContain("64-md-raid-assembly.rules");
    for (const name of names) {
      expect(lstatSync(join(rules, name)).isFile()).toBe(true);
      expect(lstatSync(join(rules, name)).size).toBe(0);
    }
  });

  test("scripts are executable and have valid shell syntax", () => {
    for (const name of readdirSync(join(tree, "usr/lib/corium"))) {
      const path = join(tree, "usr/lib/corium", name);
      expect(lstatSync(path).mode & 0o111).toBe(0o111);
      expect(spawnSync("sh", ["-n", path]).status).toBe(0);
    }
  });
});
