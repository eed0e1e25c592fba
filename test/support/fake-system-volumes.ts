/** A fake host with two encrypted system volumes: cryptsetup, systemd-cryptenroll, mkfs and mount, with their state. */
import { SYSTEM_TOKENS } from "../../luks/system/parse.ts";
import { type FakeHost, type FakeNode, type FakeProgram, fakeHost } from "./fake-host.ts";

export interface FakeSystemVolume {
  /** The volume key, which is 0 for the original one and unique for each format. */
  key: number;
  isHeaderReadable: boolean;
  opensByTpm: boolean;
  hasResetMarker: boolean;
  /** The filesystem's files by relative path. It is absent if the volume has no filesystem. */
  files?: Map<string, Pick<FakeNode, "content" | "mode">>;
  label?: string;
}

export interface FakeSystemVolumes {
  readonly host: FakeHost;
  readonly state: FakeSystemVolume;
  readonly data: FakeSystemVolume;
  /** Restores power. Mappings and mounts are gone, and files that were written to a mounted volume are on it. */
  readonly boot: () => void;
}

export const FAKE_SYSTEM_DEVICES = { state: "/dev/vda7", data: "/dev/vda8" } as const;

const FAILED = { exitCode: 1, stderr: "failed\n" };

export const createFakeSystemVolume = (files: Readonly<Record<string, string>>): FakeSystemVolume => ({
  key: 0,
  isHeaderReadable: true,
  opensByTpm: true,
  hasResetMarker: false,
  files: new Map(Object.entries(files).map(([path, text]) => [path, { content: Buffer.from(text), mode: 0o600 }])),
});

/** With `tear`, a power loss during luksFormat leaves either no header, or the old header without its keys. */
export function fakeSystemVolumes(
  state: FakeSystemVolume,
  data: FakeSystemVolume,
  { tear = "header", hasTpm = true }: { readonly tear?: "header" | "keys"; readonly hasTpm?: boolean } = {},
): FakeSystemVolumes {
  const devices = new Map<string, FakeSystemVolume>([
    [FAKE_SYSTEM_DEVICES.state, state],
    [FAKE_SYSTEM_DEVICES.data, data],
  ]);
  let formats = 0;
  let mounted: { readonly volume: FakeSystemVolume; readonly point: string } | undefined;
  const findVolume = (argv: readonly string[]): FakeSystemVolume => {
    const volume = argv.map((word) => devices.get(word)).find((each) => each !== undefined);
    if (volume === undefined) throw new Error(`no such device: ${argv.join(" ")}`);
    return volume;
  };
  const listMappings = (): readonly string[] => [...devices.keys()].filter((path) => path.startsWith("/dev/mapper/"));
  const close = (path: string): string => {
    devices.delete(path);
    host.drop(path);
    return "";
  };
  const unmount = (): string => {
    if (mounted === undefined) return "";
    const { volume, point } = mounted;
    volume.files = new Map();
    for (const path of host.paths(`${point}/`)) {
      const node = host.node(path);
      if (node !== undefined) volume.files.set(path.slice(point.length + 1), node);
      host.drop(path);
    }
    mounted = undefined;
    return "";
  };

  const cryptsetup: FakeProgram = ({ argv }) => {
    const last = argv.at(-1) ?? "";
    if (argv[1] === "close") return mounted === undefined ? close(`/dev/mapper/${last}`) : FAILED;
    const volume = findVolume(argv);
    if (argv.includes("luksFormat")) {
      if (listMappings().some((path) => devices.get(path) === volume)) return FAILED;
      delete volume.files;
      volume.opensByTpm = false;
      if (host.isTearing) volume.isHeaderReadable &&= tear === "keys";
      else Object.assign(volume, { key: ++formats, isHeaderReadable: true, hasResetMarker: false });
      return "";
    }
    if (!volume.isHeaderReadable) return FAILED;
    if (argv[1] === "luksDump") {
      const { id, type } = SYSTEM_TOKENS.resetMarker;
      return JSON.stringify({ keyslots: {}, tokens: volume.hasResetMarker ? { [id]: { type, keyslots: [] } } : {} });
    }
    if (argv[1] === "token") volume.hasResetMarker = argv[2] === "import";
    if (argv[1] !== "open") return "";
    if (!volume.opensByTpm) return FAILED;
    if (argv.includes("--test-passphrase")) return "";
    devices.set(`/dev/mapper/${last}`, volume);
    host.put(`/dev/mapper/${last}`, "");
    return "";
  };

  const host: FakeHost = fakeHost({
    files: {
      "/proc/cmdline": "corium.mode=disk corium.installation=0123abcd\n",
      ...(hasTpm && { "/sys/class/tpm/tpm0/tpm_version_major": "2\n" }),
    },
    programs: {
      cryptsetup,
      "systemd-cryptenroll": ({ argv }) => {
        if (argv.includes("--tpm2-device=auto")) findVolume(argv).opensByTpm = true;
        return "";
      },
      sync: () => "",
      blkid: () => ({ exitCode: 2 }),
      "mkfs.ext4": ({ argv }) => {
        if (!host.isTearing) findVolume(argv).files = new Map();
        return "";
      },
      e2label: ({ argv }) => {
        findVolume(argv).label = argv.at(-1) ?? "";
        return "";
      },
      mount: ({ argv }) => {
        const [volume, point] = [findVolume(argv), argv.at(-1) ?? ""];
        if (volume.files === undefined || mounted !== undefined) return FAILED;
        for (const [path, { content, mode }] of volume.files) host.put(`${point}/${path}`, content, { mode });
        mounted = { volume, point };
        return "";
      },
      umount: unmount,
    },
  });
  const boot = (): void => {
    unmount();
    for (const path of listMappings()) close(path);
    host.boot();
  };
  return { host, state, data, boot };
}
