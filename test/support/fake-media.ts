/**
 * Fake programs for a host with removable media. The lsblk output is captured, and mounting and reading behave like the
 * real tools.
 */
import type { ExecRequest } from "../../lib/core/ports.ts";
import type { FakeHost, FakeProgram } from "./fake-host.ts";

export interface FakeMedium {
  readonly filesystem: string;
  readonly label: string;
  /**
   * The FAT boot sector label, which only blkid reads. If it is absent and `label` is empty, the filesystem has no
   * label.
   */
  readonly bootSectorLabel?: string;
  readonly files: Readonly<Record<string, string>>;
  /** `hangs` names a program that times out on this device, and `damagedFor` one that gets an I/O error. */
  readonly hangs?: "blkid" | "mount" | "find" | "base64" | "umount";
  readonly damagedFor?: "blkid" | "mount" | "find" | "base64";
}

const MOUNTS = "/proc/self/mounts";

/** The files that the fake host needs before the first mount. */
export const fakeMediaHostFiles: Readonly<Record<string, string>> = { [MOUNTS]: "proc /proc proc rw 0 0\n" };

/**
 * Creates the fake programs. `media` is keyed by device path, and a test may change it between polls to insert or
 * remove media.
 */
export function fakeMediaPrograms(
  lsblk: () => string,
  media: Map<string, FakeMedium>,
): Readonly<Record<string, FakeProgram>> {
  const mountedAt = new Map<string, FakeMedium>();
  const mediumOf = (path: string): FakeMedium | undefined =>
    media.get(path) ??
    [...mountedAt].find(([directory]) => path === directory || path.startsWith(`${directory}/`))?.[1];
  const faulty =
    (name: NonNullable<FakeMedium["hangs"]>, path: (request: ExecRequest) => string, run: FakeProgram): FakeProgram =>
    (request, fake) => {
      const medium = mediumOf(path(request));
      if (medium?.hangs === name && !request.argv.includes("--lazy")) return { exitCode: null, timedOut: true };
      if (medium?.damagedFor === name) return { exitCode: 1, stderr: `${name}: Input/output error` };
      return run(request, fake);
    };
  const last = ({ argv }: ExecRequest): string => argv.at(-1) ?? "";
  const lineOf = (device: string, directory: string): string => `${device} ${directory} x ro 0 0\n`;
  const readMounts = (fake: FakeHost): string => fake.text(MOUNTS) ?? "";
  return {
    udevadm: () => "",
    lsblk,
    blkid: faulty("blkid", last, (request) => {
      const medium = media.get(last(request));
      if (medium === undefined) return { exitCode: 2 };
      const { label, bootSectorLabel: second } = medium;
      const labels = `${label === "" ? "" : `LABEL=${label}\n`}${second === undefined ? "" : `LABEL_FATBOOT=${second}\n`}`;
      return `DEVNAME=${last(request)}\n${labels}TYPE=${medium.filesystem}\nUSAGE=filesystem\n`;
    }),
    mount: faulty(
      "mount",
      ({ argv }) => argv.at(-2) ?? "",
      ({ argv }, fake) => {
        const [device = "", directory = ""] = argv.slice(-2);
        const medium = media.get(device);
        if (medium === undefined) return { exitCode: 32, stderr: `mount: ${directory}: no medium found on ${device}.` };
        mountedAt.set(directory, medium);
        fake.put(MOUNTS, readMounts(fake) + lineOf(device, directory));
        for (const [name, content] of Object.entries(medium.files)) fake.put(`${directory}/${name}`, content);
        return "";
      },
    ),
    umount: faulty("umount", last, (request, fake) => {
      const directory = last(request);
      for (const path of fake.paths(`${directory}/`)) fake.drop(path);
      mountedAt.delete(directory);
      const left = readMounts(fake)
        .split("\n")
        .filter((line) => line.split(" ")[1] !== directory);
      fake.put(MOUNTS, left.join("\n"));
      return "";
    }),
    find: faulty(
      "find",
      ({ argv }) => argv[1] ?? "",
      ({ argv }, fake) => {
        const directory = `${argv[1] ?? ""}/`;
        const entries = fake.paths(directory).map((path) => {
          const [name = "", ...below] = path.slice(directory.length).split("/");
          return below.length > 0 ? `d 4096 ${name}\0` : `f ${fake.node(path)?.content.length ?? 0} ${name}\0`;
        });
        return [...new Set(entries)].join("");
      },
    ),
    base64: faulty("base64", last, (request, fake) =>
      Buffer.from(fake.node(last(request))?.content ?? []).toString("base64"),
    ),
  };
}
