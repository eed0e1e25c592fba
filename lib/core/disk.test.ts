import { expect, test } from "bun:test";
import { type DiskIdentity, isSameDisk } from "./disk.ts";

const WWN = "0x5002538e40a0b1c2";
const PLACEHOLDER = "0x5000000000000001";
const NVME_PORT = "/dev/disk/by-path/pci-0000:01:00.0-nvme-";
const madeUpWwn = (namespace: number): string => `nvme.1e4b-41-4d-0000000${namespace}`;
type Fields = Partial<DiskIdentity>;

const SAME: readonly (readonly [string, Fields, Fields])[] = [
  ["two paths to one disk", { wwn: WWN, serial: "A", byPath: "1" }, { wwn: WWN, serial: "A", byPath: "2" }],
  ["a model that new firmware renamed", { wwn: WWN, serial: "A", model: "M" }, { wwn: WWN, serial: "A", model: "N" }],
  [
    "a record without a serial",
    { wwn: WWN, model: "Samsung_SSD_870_EVO" },
    { wwn: WWN, serial: "A", model: "Samsung SSD 870" },
  ],
  ["a disk that left its enclosure", { wwn: PLACEHOLDER, serial: "A" }, { wwn: WWN, serial: "A" }],
  ["an enclosure that hides the WWN", { serial: "A" }, { wwn: WWN, serial: "A" }],
  [
    "a WWN that the kernel replaced",
    { wwn: "eui.01", serial: "A", byPath: `${NVME_PORT}1` },
    { wwn: madeUpWwn(1), serial: "A" },
  ],
  ["a placeholder WWN on the same port", { wwn: PLACEHOLDER, byPath: "1" }, { wwn: PLACEHOLDER, byPath: "1" }],
];
const DIFFERENT: typeof SAME = [
  ["a shared WWN", { wwn: WWN, serial: "A" }, { wwn: WWN, serial: "B" }],
  ["a shared WWN and no serial, but other models", { wwn: WWN, model: "M" }, { wwn: WWN, model: "N" }],
  ["a placeholder WWN on other ports", { wwn: PLACEHOLDER, byPath: "1" }, { wwn: PLACEHOLDER, byPath: "2" }],
  [
    "an enclosure's serial on other models",
    { wwn: PLACEHOLDER, serial: "A", model: "M" },
    { wwn: PLACEHOLDER, serial: "A", model: "N" },
  ],
  ["another model on the same port", { model: "M", byPath: "1" }, { model: "N", byPath: "1" }],
  ["a disk without a serial on the port of one with", { serial: "A", byPath: "1" }, { byPath: "1" }],
  [
    "two volumes of a RAID controller",
    { wwn: "0x600508b1001c01", serial: "A" },
    { wwn: "0x600508b1001c02", serial: "A" },
  ],
  ["two bays that count their WWNs", { wwn: PLACEHOLDER, serial: "A" }, { wwn: "0x5000000000000002", serial: "A" }],
  ["two namespaces", { wwn: madeUpWwn(1), serial: "A" }, { wwn: madeUpWwn(2), serial: "A" }],
  [
    "two namespaces, one with an EUI",
    { wwn: "eui.01", serial: "A", byPath: `${NVME_PORT}1` },
    { wwn: madeUpWwn(2), serial: "A" },
  ],
  ["a namespace whose number is unknown", { wwn: "eui.01", serial: "A" }, { wwn: madeUpWwn(1), serial: "A" }],
];

const compareBothWays = (a: Fields, b: Fields): boolean[] => {
  const [x, y] = [
    { sizeBytes: 1, ...a },
    { sizeBytes: 1, ...b },
  ];
  return [isSameDisk(x, y), isSameDisk(y, x)];
};

test.each(SAME)("recognizes one disk: %s", (_, a, b) => expect(compareBothWays(a, b)).toEqual([true, true]));

test.each(DIFFERENT)("tells two disks apart: %s", (_, a, b) => expect(compareBothWays(a, b)).toEqual([false, false]));
