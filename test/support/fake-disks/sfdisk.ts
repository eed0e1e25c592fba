/** Fakes sfdisk. */
import { MBR_ACTIVE_ENTRY_OFFSET } from "../../../boot/loader.ts";
import type { FakeProgram } from "../fake-host.ts";
import type { SimulatedBlockLayer } from "./block-layer.ts";
import { createDeviceTool, failWith } from "./command.ts";
import { FakeBlockDevice, type FakePartitionTable, TORN_WRITE } from "./device.ts";
import { publishDevices } from "./publish.ts";

const SECTOR = 512;
const GPT_WARNING = "The primary GPT table is corrupt, but the backup appears OK, so that will be used.\n";

/**
 * Writes a GPT in libfdisk's order (gpt_write_disklabel): the backup before the primary, and entries before header.
 * Each part is synced before the next.
 */
function writeTable(device: FakeBlockDevice, table: FakePartitionTable, stageCount: number, isNew: boolean): void {
  const stages = ["backup-table", "table"].flatMap((area) => [[area, TORN_WRITE] as const, [area, table] as const]);
  for (const [area, value] of [...stages, ["pmbr", true] as const].slice(0, stageCount)) {
    device.write(area, { value });
    // A new MBR overwrites everything else in its sector.
    if (area === "pmbr") device.erase(`raw+${MBR_ACTIVE_ENTRY_OFFSET}`, ...(isNew ? ["raw+0"] : []));
    device.flush();
  }
}

function parseScript(script: string): FakePartitionTable {
  const lines = script.split("\n").filter((line) => line.startsWith("start="));
  const field = (line: string, name: string): string => new RegExp(`\\b${name}="?([^",]+)`).exec(line)?.[1] ?? "";
  return {
    guid: /label-id: (\S+)/.exec(script)?.[1] ?? "",
    partitions: lines.map((line, at) => ({
      number: at + 1,
      startBytes: Number(field(line, "start")) * SECTOR,
      sizeBytes: Number(field(line, "size")) * SECTOR,
      type: field(line, "type"),
      uuid: field(line, "uuid"),
      name: field(line, "name"),
    })),
  };
}

const sfdiskJson = ({ guid, partitions }: FakePartitionTable): string =>
  JSON.stringify({
    partitiontable: {
      label: "gpt",
      id: guid.toUpperCase(),
      sectorsize: SECTOR,
      partitions: partitions.map(({ startBytes, sizeBytes, type, uuid, name }) => ({
        start: startBytes / SECTOR,
        size: sizeBytes / SECTOR,
        type: type.toUpperCase(),
        uuid: uuid.toUpperCase(),
        name,
      })),
    },
  });

export const createSfdisk = (machine: SimulatedBlockLayer): FakeProgram =>
  createDeviceTool(machine, (device, { argv, stdinText }, fake) => {
    const stageCount = fake.isTearing ? machine.tearStage : Infinity;
    const isRenaming = argv.includes("--part-label");
    const table = isRenaming || argv.includes("--json") ? device.table : parseScript(stdinText);
    if (table === undefined) return failWith("sfdisk: does not contain a recognized partition table");
    if (argv.includes("--json"))
      return { stdout: sfdiskJson(table), stderr: table === device.read("table") ? "" : GPT_WARNING };
    const isMounted = machine.mounts.some((mount) => mount.device.disks[0] === device.disks[0]);
    if (isRenaming ? isMounted : machine.isBusy(device)) return failWith("sfdisk: This disk is currently in use");
    if (isRenaming) {
      const [number, name = ""] = argv.slice(-2);
      const partitions = table.partitions.map((part) => (part.number === Number(number) ? { ...part, name } : part));
      writeTable(device, { ...table, partitions }, stageCount, false);
    } else {
      machine.clearSignatures(device);
      for (const { startBytes } of table.partitions)
        new FakeBlockDevice("", "part", [device], startBytes).erase("super");
      writeTable(device, table, stageCount, true);
    }
    if (!fake.isTearing) machine.rereadTable(device);
    publishDevices(machine, fake);
    return "";
  });
