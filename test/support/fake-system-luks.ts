/**
 * Simulates cryptsetup and systemd-cryptenroll on the two system volumes, with numbered key slots and tokens. Headers
 * survive a power loss. Mappings do not, once `powerOff` is called.
 */
import type { ExecResult } from "../../lib/core/ports.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { INITRAMFS_ONLY_PCRS } from "../../luks/argv.ts";
import { SYSTEM_VOLUME_ROLES, listSystemVolumes, systemMappingPath } from "../../luks/system/model.ts";
import { generateRecoveryKey } from "../../luks/system/recovery-key.ts";
import { createSystemVolume } from "../../luks/system/volumes.ts";
import { type FakeHost, type FakeHostOptions, type FakeProgram, fakeHost } from "./fake-host.ts";

interface FakeToken {
  readonly type: string;
  keyslots: string[];
}

export interface FakeSystemHeader {
  label?: string;
  /** In hex. Each format has a new one. */
  readonly volumeKey: string;
  cipher: string;
  /** Maps each slot's number to the key that opens it. For a TPM slot that is `tpm:` and the measurement. */
  readonly slots: Record<string, string>;
  readonly tokens: Record<string, FakeToken>;
}

export interface FakeSystemLuks {
  readonly host: FakeHost;
  /** The headers by device path. */
  readonly headers: Map<string, FakeSystemHeader>;
  /** The TPM's current measurement. */
  tpm: string;
  /** True once PCR 15 has been extended. The TPM then refuses the slots that are bound to it. */
  hasLeftInitramfs: boolean;
  /** Returns true if the key unlocks every header. */
  unlocksAll(key: Secret): boolean;
  powerOff(): void;
}

export const FAKE_SYSTEM_DEVICES = { state: "/dev/vda7", data: "/dev/vda8" } as const;
export const FAKE_SYSTEM_VOLUMES = listSystemVolumes(FAKE_SYSTEM_DEVICES);

/** Returns a valid recovery key that repeats the nth letter of the alphabet of such keys. */
export const fakeRecoveryKey = (n: number): Secret =>
  generateRecoveryKey({ bytes: (count) => new Uint8Array(count).fill(n) });

const failure = (exitCode: number, stderr: string): Partial<ExecResult> => ({ exitCode, stderr });
const NO_TOKEN = failure(1, "No usable token is available.");
const WRONG_KEY = failure(2, "No key available with this passphrase.");

const optionOf = (argv: readonly string[], name: string): string | undefined =>
  argv.find((word) => word.startsWith(`${name}=`))?.slice(name.length + 1) ??
  (argv.includes(name) ? argv[argv.indexOf(name) + 1] : undefined);

function firstFreeId(taken: object): string {
  let id = 0;
  while (id in taken) id += 1;
  return String(id);
}

const hasKey = ({ slots }: FakeSystemHeader, key: string | undefined): boolean =>
  key !== undefined && Object.values(slots).includes(key);

function wipeSlots({ slots, tokens }: FakeSystemHeader, kind: string): void {
  for (const slot of Object.keys(slots)) {
    const [id, token] = Object.entries(tokens).find(([, { keyslots }]) => keyslots.includes(slot)) ?? [];
    if ((token?.type.replace("systemd-", "") ?? "password") !== kind) continue;
    delete slots[slot];
    if (id !== undefined) delete tokens[id];
  }
}

export function fakeSystemLuks(options: FakeHostOptions = {}): FakeSystemLuks {
  const headers = new Map<string, FakeSystemHeader>();
  const tpmKey = (): string => `tpm:${luks.tpm}`;
  const initramfsKey = (): string => `${tpmKey()} in the initramfs`;
  const opensWithTpm = (header: FakeSystemHeader): boolean =>
    hasKey(header, tpmKey()) || (!luks.hasLeftInitramfs && hasKey(header, initramfsKey()));
  let formatCount = 0;

  const cryptsetup: FakeProgram = ({ argv, stdinText }, fake) => {
    const words = argv.filter((word) => word !== "-q");
    const [, verb, object = ""] = words;
    const isOpening = verb === "open" && !words.includes("--test-passphrase");
    const path = words.at(isOpening ? -2 : -1) ?? "";
    if (verb === "close") fake.drop(`/dev/mapper/${object}`);
    // The header is written before its first key slot.
    if (verb === "luksFormat") {
      // The fake host reads files as text, so the key's bytes are digits.
      const volumeKey = Buffer.from(String((formatCount += 1)).padStart(64, "0")).toString("hex");
      const slots = fake.isTearing ? {} : { 0: stdinText };
      headers.set(path, { slots, tokens: {}, volumeKey, cipher: "aes-xts-plain64" });
    }
    if (verb === "close" || verb === "luksFormat") return "";
    const header = headers.get(path);
    if (header === undefined) return failure(1, `Device ${path} is not a valid LUKS device.`);
    switch (verb) {
      case "config":
        header.label = optionOf(words, "--label") ?? "";
        return "";
      case "luksDump": {
        if (words.includes("--dump-volume-key"))
          return hasKey(header, stdinText) ? `MK dump:\t${header.volumeKey.replaceAll(/../g, "$& ")}\n` : WRONG_KEY;
        const keyslots = Object.fromEntries(Object.keys(header.slots).map((slot) => [slot, { type: "luks2" }]));
        return JSON.stringify({ keyslots, tokens: header.tokens });
      }
      case "token": {
        const id = optionOf(words, "--token-id") ?? "";
        if (object === "remove") delete header.tokens[id];
        else header.tokens[id] = JSON.parse(stdinText) as FakeToken;
        return "";
      }
      default:
    }
    const isByTpm = words.includes("--token-only");
    const volumeKeyFile = optionOf(words, "--volume-key-file");
    const hasVolumeKey = Buffer.from(fake.text(volumeKeyFile ?? "") ?? "").toString("hex") === header.volumeKey;
    if (isByTpm && !opensWithTpm(header)) return NO_TOKEN;
    if (!isByTpm && !hasVolumeKey && !hasKey(header, stdinText)) return WRONG_KEY;
    if (verb === "luksAddKey")
      header.slots[optionOf(words, "--new-key-slot") ?? ""] = fake.text(optionOf(words, "--new-keyfile") ?? "") ?? "";
    const shownKey = words.includes("--disable-keyring") ? header.volumeKey : ":64:logon:cryptsetup:uuid-d0";
    const table = `0 8192 crypt ${header.cipher} ${shownKey} 0 254:7 32768 2 allow_discards sector_size:4096\n`;
    if (isOpening) fake.put(`/dev/mapper/${words.at(-1)}`, table, { kind: "block" });
    return "";
  };

  const cryptenroll: FakeProgram = ({ argv }, fake) => {
    const header = headers.get(argv.at(-1) ?? "");
    if (header === undefined) return failure(1, "Failed to load LUKS2 superblock");
    const wiped = optionOf(argv, "--wipe-slot");
    // systemd-cryptenroll unlocks the volume only to enroll a key, and not to wipe one.
    if (wiped !== undefined) wipeSlots(header, wiped);
    else if (hasKey(header, fake.text(optionOf(argv, "--unlock-key-file") ?? ""))) {
      const slot = firstFreeId(header.slots);
      header.slots[slot] = optionOf(argv, "--tpm2-pcrs") === INITRAMFS_ONLY_PCRS ? initramfsKey() : tpmKey();
      header.tokens[firstFreeId(header.tokens)] = { type: "systemd-tpm2", keyslots: [slot] };
    } else return failure(1, "Failed to unlock: Operation not permitted");
    return "";
  };

  const blkid: FakeProgram = ({ argv }) => {
    const header = headers.get(argv.at(-1) ?? "");
    if (header === undefined) return failure(2, "");
    return `${header.label === undefined ? "" : `LABEL=${header.label}\n`}TYPE=crypto_LUKS\n`;
  };

  const dmsetup: FakeProgram = ({ argv }, fake) =>
    fake.text(`/dev/mapper/${argv.at(-1)}`) ?? failure(1, "No such device");

  const quiet = Object.fromEntries(["sync", "blockdev", "udevadm"].map((name) => [name, () => ""]));
  const programs = { ...quiet, cryptsetup, "systemd-cryptenroll": cryptenroll, blkid, dmsetup, ...options.programs };
  const host = fakeHost({ ...options, programs });
  const luks: FakeSystemLuks = {
    host,
    headers,
    tpm: "first",
    hasLeftInitramfs: false,
    unlocksAll: (key) => headers.size > 0 && [...headers.values()].every((header) => hasKey(header, key.reveal())),
    powerOff() {
      host.boot();
      luks.hasLeftInitramfs = false;
      for (const role of SYSTEM_VOLUME_ROLES) host.drop(systemMappingPath(role));
    },
  };
  return luks;
}

/** Returns a machine whose system volumes exist. Without `key` they have no recovery key, as after a reset. */
export async function fakeEncryptedSystem(key?: Secret, options?: FakeHostOptions): Promise<FakeSystemLuks> {
  const luks = fakeSystemLuks(options);
  for (const volume of FAKE_SYSTEM_VOLUMES) {
    const created = await createSystemVolume(luks.host, volume, key && { key });
    if (!created.ok) throw new Error(created.error.message);
  }
  return luks;
}

/** The files of a machine with a TPM 2 that booted with Secure Boot. */
export const SECURE_BOOT_TPM_FILES = {
  "/sys/class/tpm/tpm0/tpm_version_major": "2\n",
  "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c": new Uint8Array([6, 0, 0, 0, 1]),
} as const;
