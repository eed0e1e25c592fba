/**
 * The fake nodes that the browser tests look at. Their daemons are real, but their machines, disks, peers and logs are
 * simulated.
 */
import type { NodeAnswer } from "../../api/wire.ts";
import { ok } from "../../lib/core/result.ts";
import { blankDisk } from "../support/disks.ts";
import { fakeJournal } from "../support/fake-journal.ts";
import type { UiTestSite } from "../support/ui.ts";
import type { StoryNode } from "./story-node.ts";
import { STORY_VRRP_PASSWORD_FILE } from "./vip-controllers.ts";

const GIB = 2 ** 30;
const VRRP_PASSWORD = "x7Kq2mZp";
const SERIALS = ["S6PNNJ0W", "S6PNNJ0X", "S6PNNJ1A"] as const;

export const controllerDocument = (name: string): string => `role: controller
cluster: { name: shop, endpoint: 192.0.2.100 }
node: { name: ${name} }
ha:
  enabled: true
  virtualIP: 192.0.2.100/24
  authPassFrom: { file: ${STORY_VRRP_PASSWORD_FILE} }
`;

const mirror = (isHealthy: boolean): NodeAnswer["storage"]["arrays"] => [
  {
    name: "data",
    level: "raid1",
    state: isHealthy ? "healthy" : "degraded",
    active: isHealthy ? 2 : 1,
    expected: 2,
    members: [
      { device: "/dev/sda", serial: SERIALS[0], role: 0, state: "active" },
      { device: "/dev/sdb", serial: SERIALS[1], state: isHealthy ? "active" : "failed" },
    ],
  },
];

const overlay = (host: number): NodeAnswer["overlay"] => [
  {
    name: "wg0",
    up: true,
    addresses: [`10.9.0.${host}/24`],
    listenPort: 51_820,
    publicKey: Buffer.alloc(32, `key of ${host}`).toString("base64"),
    peers: [
      {
        publicKey: Buffer.alloc(32, `key of ${3 - host}`).toString("base64"),
        state: "up",
        endpoint: `192.0.2.${3 - host}:51820`,
        lastHandshake: "2026-01-31T12:00:00Z",
        receivedBytes: 3 * GIB,
        sentBytes: 2 * GIB,
      },
    ],
  },
];

function addFakeHardware({ machine, services }: StoryNode, busy: number): void {
  const own = { ...machine.clock };
  machine.clock.monotonicMs = () => own.monotonicMs() + 12 * 86_400_000;
  machine.put("/proc/stat", `cpu  ${busy} 0 0 ${100 - busy} 0 0 0 0 0 0\ncpu0 1 0 0 1 0 0 0 0 0 0\n`);
  machine.put("/proc/meminfo", `MemTotal:       16777216 kB\nMemAvailable:   ${12_000_000 - busy * 150_000} kB\n`);
  const disks = SERIALS.map((serial, at) => ({
    ...blankDisk(
      `/dev/sd${"abc"[at]}`,
      { serial, model: "Stand-in 960", sizeBytes: 894 * GIB },
      { bus: "sata", type: "ssd" },
    ),
    usable: at === 2,
    reason: at === 2 ? "blank" : "member of array data",
  }));
  Object.assign(services.status, { disks: async () => ok(disks) });
}

export async function startUiTestNodes(site: UiTestSite) {
  const collectors = (host: number) => ({
    arrays: async () => mirror(host === 1),
    overlay: async () => overlay(host),
    ha: async () => ({ vip: "192.0.2.100", holder: host === 1, others: host === 1 ? [] : ["52:54:00:00:00:01"] }),
    mounts: async () => [
      {
        path: "/srv/data",
        source: "/dev/md/data",
        filesystem: "ext4",
        mounted: true,
        sizeBytes: 880 * GIB,
        availableBytes: 612 * GIB,
      },
    ],
  });
  const inputs = { secretOf: () => VRRP_PASSWORD };
  const healthy = await site.addNode("shop-1", collectors(1), controllerDocument("shop-1"), inputs);
  const degraded = await site.addNode("shop-2", collectors(2), controllerDocument("shop-2"), inputs);
  const dead = await site.addNode("shop-3");
  await dead.close();
  healthy.machine.put(STORY_VRRP_PASSWORD_FILE, VRRP_PASSWORD, { mode: 0o600 });
  addFakeHardware(healthy, 12);
  addFakeHardware(degraded, 31);
  degraded.machine.put("/etc/hostname", "edited-by-hand\n");
  const journal = fakeJournal();
  healthy.machine.programs.set("journalctl", journal.journalctl);
  return { healthy, degraded, dead, journal };
}
