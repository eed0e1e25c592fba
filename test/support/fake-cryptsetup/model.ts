/** The state behind the fake cryptsetup and systemd-cryptenroll: LUKS headers, open volumes and the TPM. */
import type { SimulatedBlockLayer } from "../fake-disks/block-layer.ts";
import { FakeBlockDevice } from "../fake-disks/device.ts";
import type { FakeHost } from "../fake-host.ts";

export interface FakeLuksHeader {
  readonly uuid: string | undefined;
  label?: string | undefined;
  /** In hex. Each format has a new one. */
  readonly volumeKey: string;
  cipher: string;
  /** Maps each slot's number to the key that opens it. For a TPM slot that is the TPM's state. */
  readonly slots: Record<string, string>;
  readonly tokens: Record<
    string,
    { readonly type: string; readonly keyslots: readonly string[]; readonly sequence?: number }
  >;
}

export interface FakeLuksKeySlot {
  readonly kind: string;
  readonly opens: string;
}

/** Marks the key of a TPM slot that is also bound to PCR 15. */
export const INITRAMFS_ONLY = " in the initramfs";

/** Lists the key slots. A slot's token gives its kind, such as `tpm2` or `recovery`. Without one it is a `password`. */
export const listKeySlots = ({ slots, tokens }: FakeLuksHeader) =>
  Object.entries(slots).map(([id, opens]) => {
    const [tokenId = "", token] = Object.entries(tokens).find(([, { keyslots }]) => keyslots.includes(id)) ?? [];
    return {
      id,
      tokenId,
      opens,
      sequence: token?.sequence ?? 0,
      kind: token?.type.replace("systemd-", "") ?? "password",
    };
  });

const findFreeId = (taken: object, id = 0): string => (id in taken ? findFreeId(taken, id + 1) : String(id));

export function addKeySlot({ slots, tokens }: FakeLuksHeader, { kind, opens }: FakeLuksKeySlot): void {
  const id = findFreeId(slots);
  slots[id] = opens;
  // Slot numbers are reused, so `sequence` records the order of enrollment.
  const sequence = 1 + Math.max(0, ...Object.values(tokens).map((each) => each.sequence ?? 0));
  const token = { type: `systemd-${kind}`, sequence, keyslots: [id], ...(kind === "tpm2" && { "tpm2-pcrs": [7] }) };
  if (kind !== "password") tokens[findFreeId(tokens)] = token;
}

export const opensWithKey = (header: FakeLuksHeader, key: string | undefined): boolean =>
  listKeySlots(header).some(({ kind, opens }) => kind !== "tpm2" && opens === key);

export class FakeLuksState {
  readonly machine: SimulatedBlockLayer;
  /** The headers by device path. */
  readonly headers = new Map<string, FakeLuksHeader>();
  /** The headers of volumes that are regular files, by path. */
  readonly fileHeaders = new Map<string, FakeLuksHeader>();
  /** The device-mapper table with which each mapping was last opened. */
  readonly tables = new Map<string, string>();
  /** The TPM as `IDENTITY:PCR7`. It is undefined if there is no TPM. */
  tpm: string | undefined;
  /** True once PCR 15 has been extended. The TPM then refuses the slots that are bound to it. */
  hasLeftInitramfs = false;
  /** If true, enrollment fails before changing anything. */
  isEnrolmentBroken = false;
  /** If true, even wiping a slot needs a working key. The real systemd-cryptenroll needs one only to enroll. */
  needsKeyToWipe = false;
  /** What an interrupted luksFormat leaves missing: the new header's first slot, the old one's keys, or any header. */
  tear: "first slot" | "keys" | "header" = "first slot";
  #formatCount = 0;

  constructor(machine: SimulatedBlockLayer, tpm: string) {
    this.machine = machine;
    this.tpm = tpm;
    machine.luksHeaders = this.headers;
  }

  /** Maps each open mapping's name to the path of its device. */
  get open(): ReadonlyMap<string, string | undefined> {
    return new Map([...this.machine.mappings].map(([name, { parents }]) => [name, parents[0]?.path]));
  }

  /** Returns the decrypted content of a device, whether or not it is open. */
  contentOf(path: string, mapping = ""): FakeBlockDevice {
    return new FakeBlockDevice(mapping, "crypt", [this.machine.find(path) ?? []].flat(), 16 * 1024 ** 2);
  }

  /** Writes a header with a new volume key. */
  format(path: string, slots: readonly FakeLuksKeySlot[], uuid?: string): FakeLuksHeader {
    const volumeKey = (this.#formatCount += 1).toString(16).padStart(128, "0");
    const header = { uuid, volumeKey, cipher: "aes-xts-plain64", slots: {}, tokens: {} };
    for (const slot of slots) addKeySlot(header, slot);
    this.headers.set(path, header);
    return header;
  }

  /** The key of a TPM slot that is bound to no PCR. */
  get tpmIdentity(): string | undefined {
    return this.tpm?.split(":")[0];
  }

  opensWithTpm(header: FakeLuksHeader): boolean {
    const released = [this.tpm, this.tpmIdentity, ...(this.hasLeftInitramfs ? [] : [`${this.tpm}${INITRAMFS_ONLY}`])];
    return listKeySlots(header).some(({ kind, opens }) => kind === "tpm2" && released.includes(opens));
  }

  map(mapping: string, path: string, host: FakeHost): void {
    this.machine.mappings.set(mapping, this.contentOf(path, mapping));
    host.put(`/dev/mapper/${mapping}`, "", { kind: "block" });
  }

  unmap(mapping: string, host: FakeHost): void {
    this.machine.mappings.delete(mapping);
    host.drop(`/dev/mapper/${mapping}`);
  }
}
