import { expect, test } from "bun:test";
import { makeDocument } from "../test/support/document-fixture.ts";
import { renderNodeConfig } from "./node-config.ts";

const render = (changes: Parameters<typeof makeDocument>[0]) =>
  renderNodeConfig({
    document: makeDocument(changes),
    hostname: "debian",
    machineId: "0123456789abcdef",
    addresses: {},
  });

test("replaces a generic hostname with one that is unique to the machine", () => {
  const { hostname, files } = render({});
  expect(hostname).toBe("corium-01234567");
  expect(files.find((file) => file.path === "/etc/hostname")?.content).toBe("corium-01234567\n");
});

test("renders no upgrade timer without automatic upgrades", () => {
  expect(render({}).units).toEqual(["k0scontroller.service"]);
  expect(render({}).files.filter((file) => file.path.includes("upgrade"))).toEqual([]);
});

test.each([
  [{ automatic: "apply", schedule: "Sun 03:00" }, "OnCalendar=Sun 03:00\n\n"],
  [{ automatic: "download", schedule: "daily" }, "OnCalendar=daily\nRandomizedDelaySec=4h\n"],
  [{ automatic: "none", mode: "external", schedule: "weekly" }, "OnCalendar=weekly\n\n"],
] as const)("the upgrade timer of %j has jitter only without a schedule", (upgrades, lines) => {
  const rendered = render({ upgrades });
  const text = (name: string) => rendered.files.find((file) => file.path.endsWith(name))?.content ?? "";
  expect(text("corium-upgrade.timer")).toContain(lines);
  expect(text("corium-upgrade.service")).toContain("ExecStart=/usr/bin/corium auto-upgrade\n");
  expect(rendered.units).toContain("corium-upgrade.timer");
});

test("renders storage with placeholder UUIDs, and makes k0s wait for mounts under its data directory", () => {
  const rendered = render({
    raid: [
      {
        name: "data",
        level: 1,
        devices: ["/dev/vdb", "/dev/vdc"],
        spares: [],
        filesystem: "ext4",
        mountPoint: "/var/lib/k0s",
        wipe: false,
      },
    ],
  });
  const paths = rendered.files.map((file) => file.path);
  expect(paths).toContain("/etc/mdadm/mdadm.conf.d/corium-data.conf");
  expect(paths).toContain("/etc/systemd/system/k0scontroller.service.d/50-corium-var-lib-k0s.conf");
  expect(rendered.units).toContain("var-lib-k0s.mount");
});

test("renders an overlay with a placeholder for its key, and makes k0s wait for it", () => {
  const overlay = {
    name: "wg0",
    address: ["10.9.0.1/24"],
    nodeAddress: false,
    generateKey: false,
    privateKey: "hunter22",
    peers: [],
  };
  const { files } = render({ wireguard: [overlay] });
  expect(JSON.stringify(files)).not.toContain("hunter22");
  expect(files.some((file) => file.content.includes("<secret:wireguard[wg0].privateKey>"))).toBe(true);
  expect(files.some((file) => /k0scontroller\.service\.d\/.*wg0/.test(file.path))).toBe(true);
});

test("sorts the files by path", () => {
  const paths = render({ upgrades: { automatic: "apply", schedule: "daily" } }).files.map((file) => file.path);
  expect(paths).toEqual(paths.toSorted());
});
