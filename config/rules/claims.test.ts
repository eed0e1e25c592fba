import { describe } from "bun:test";
import { diskByIdPath, testRuleCases } from "../../test/support/rule-cases.ts";

describe("disk claims", () =>
  testRuleCases([
    [
      "reports the later of two claims on one disk",
      `role: single\ndisks: [{name: a, device: ${diskByIdPath("x")}}]\nraid: [{name: r, level: 1, devices: [${diskByIdPath("x")}, ${diskByIdPath("y")}]}]\n`,
      "conflict raid[0].devices[0]",
    ],
    [
      "reports the later claim when the blocks are in reverse order",
      `role: single\nraid: [{name: r, level: 1, devices: [${diskByIdPath("x")}, ${diskByIdPath("y")}]}]\ndisks: [{name: a, device: ${diskByIdPath("x")}}]\n`,
      "conflict disks[0].device",
    ],
    [
      "refuses a disk type that contradicts the bus",
      "role: single\ninstall: {disk: {bus: mmc, type: nvme}, mirror: {type: ssd, bus: nvme}}\n",
      "conflict install.disk.type",
      "conflict install.mirror.bus",
    ],
    [
      "refuses a multi-line serial number and a model with a NUL",
      'role: single\ninstall: {disk: {serial: "A\\nB"}, mirror: {model: "A\\0"}}\n',
      "value install.disk.serial",
      "value install.mirror.model",
    ],
    [
      "warns about a quoted template placeholder as a serial number",
      'role: single\ninstall: {disk: {serial: "{{ s }}"}, mirror: {model: "{A,B}*"}}\n',
      "node-refuses install.disk.serial",
    ],
    [
      "refuses the same disk twice in one array",
      `role: single\nraid: [{name: r, level: 1, devices: [${diskByIdPath("x")}, ${diskByIdPath("x")}]}]\n`,
      "conflict raid[0].devices[1]",
    ],
    [
      "refuses the system disk as a data disk",
      `role: single\ninstall: {disk: ${diskByIdPath("x")}}\ndisks: [{name: a, device: ${diskByIdPath("x")}}]\n`,
      "conflict disks[0].device",
    ],
    [
      "detects equal selectors regardless of key order",
      "role: single\ninstall: {disk: {serial: A, type: ssd}, mirror: {type: ssd, serial: A}}\n",
      "conflict install.mirror",
    ],
    [
      "accepts different selectors that might match the same disk",
      "role: single\ninstall: {disk: {serial: A}, mirror: {type: ssd}}\n",
    ],
    [
      "warns about a device name that depends on discovery order",
      "role: single\ninstall: {disk: /dev/sda}\n",
      "unstable-device install.disk",
    ],
    [
      "reports the later field when minSize exceeds maxSize",
      "role: single\ninstall: {disk: {maxSize: 1TB, minSize: 2TB}}\n",
      "conflict install.disk.minSize",
    ],
    ["refuses an empty selector", "role: single\ninstall: {disk: {}}\n", "value install.disk"],
    [
      "refuses a spare that is also a member",
      `role: single\nraid: [{name: r, level: 1, devices: [${diskByIdPath("x")}, ${diskByIdPath("y")}], spares: [${diskByIdPath("y")}]}]\n`,
      "conflict raid[0].spares[0]",
    ],
  ]));
