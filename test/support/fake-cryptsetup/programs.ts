/**
 * Fakes cryptsetup, systemd-cryptenroll and dmsetup, with two pitfalls of the real tools. While the TPM can open a
 * volume, `open` accepts any key unless `--disable-external-tokens` is given. And if a slot is bound to the same
 * measurement, even by another TPM, enrolling succeeds without doing anything.
 */
import { INITRAMFS_ONLY_PCRS, NO_PCRS } from "../../../luks/argv.ts";
import { failWith, optionOf } from "../fake-disks/command.ts";
import type { FakeBlockDevice } from "../fake-disks/device.ts";
import { createDiskPrograms } from "../fake-disks/programs.ts";
import type { FakeProgram } from "../fake-host.ts";
import { addKeySlot, type FakeLuksState, INITRAMFS_ONLY, listKeySlots, opensWithKey } from "./model.ts";
import { createDmsetup } from "../fake-disks/array-mappings.ts";

type Call = Parameters<FakeProgram>;

const WRONG_KEY = failWith("No key available with this passphrase.", 2);

const readKey = (file: string | undefined, ...[{ stdinText }, fake]: Call): string | undefined =>
  file === undefined || file === "-" ? stdinText : fake.text(file);

function luksFormat(luks: FakeLuksState, device: FakeBlockDevice, ...[request, fake]: Call) {
  const [{ path }, uuid] = [device, optionOf(request.argv, "--uuid")];
  const key = readKey(optionOf(request.argv, "--key-file") ?? request.argv.at(-1), request, fake);
  if (key === undefined) return failWith("Failed to open key file.");
  if (luks.machine.isBusy(device)) return failWith(`Cannot format device ${path} in use.`, 5);
  const old = luks.headers.get(path);
  luks.machine.clearSignatures(device);
  luks.contentOf(path).put("super", null);
  if (!fake.isTearing) luks.format(path, [{ kind: "password", opens: key }], uuid);
  else if (luks.tear === "first slot") luks.format(path, [], uuid);
  else if (luks.tear === "keys" && old !== undefined) luks.headers.set(path, { ...old, slots: {} });
  if (uuid !== undefined) fake.put(`/dev/disk/by-uuid/${uuid}`, "", { kind: "block" });
  return "";
}

/** A volume in a regular file can only be formatted, and tested with the TPM. */
function cryptsetupOnFile(luks: FakeLuksState, path: string, ...[request, fake]: Call) {
  if (fake.node(path) === undefined) return failWith("Device does not exist or access denied.", 4);
  if (request.argv.includes("luksFormat")) {
    const slots = { 0: readKey(optionOf(request.argv, "--key-file"), request, fake) ?? "" };
    luks.fileHeaders.set(path, { uuid: undefined, volumeKey: "", cipher: "", slots, tokens: {} });
    return "";
  }
  const header = luks.fileHeaders.get(path);
  return header !== undefined && luks.opensWithTpm(header) ? "" : failWith("No usable token is available.");
}

function cryptsetup(luks: FakeLuksState, ...[request, fake]: Call): ReturnType<FakeProgram> {
  const argv = request.argv.filter((word) => word !== "-q");
  const [verb, mapping = ""] = [argv[1], argv.at(-1)];
  const option = (name: string): string => optionOf(argv, name) ?? "";
  if (verb === "close") {
    const open = luks.machine.mappings.get(mapping);
    if (open !== undefined && luks.machine.isBusy(open)) return failWith(`Device ${mapping} is still in use.`, 5);
    return (luks.unmap(mapping, fake), "");
  }
  if (mapping.endsWith(".img")) return cryptsetupOnFile(luks, mapping, request, fake);
  const device = luks.machine.find(argv.find((word) => word.startsWith("/dev/")));
  if (device === undefined) return failWith("Device does not exist or access denied.", 4);
  if (verb === "luksFormat") return luksFormat(luks, device, request, fake);
  const header = luks.headers.get(device.path);
  if (header === undefined) return failWith(`Device ${device.path} is not a valid LUKS device.`);
  const { slots, tokens, volumeKey, cipher } = header;
  if (verb === "config") return ((header.label = option("--label")), "");
  if (verb === "token") {
    if (argv[2] === "remove") delete tokens[option("--token-id")];
    else tokens[option("--token-id")] = JSON.parse(request.stdinText);
    return "";
  }
  if (argv.includes("--dump-json-metadata"))
    return JSON.stringify({
      keyslots: Object.fromEntries(Object.keys(slots).map((id) => [id, { type: "luks2" }])),
      tokens,
    });

  const triesTpm = argv.includes("--token-only") || (verb === "open" && !argv.includes("--disable-external-tokens"));
  if (!triesTpm || !luks.opensWithTpm(header)) {
    if (argv.includes("--token-only")) return failWith("No usable token is available.");
    const hasVolumeKey = fake.node(option("--volume-key-file"))?.content.toHex() === volumeKey;
    if (!hasVolumeKey && !opensWithKey(header, readKey(optionOf(argv, "--key-file"), request, fake))) return WRONG_KEY;
  }
  if (argv.includes("--dump-volume-key")) return `MK dump:\t${volumeKey.replaceAll(/../g, "$& ")}\n`;
  if (verb === "luksAddKey") slots[option("--new-key-slot")] = fake.text(option("--new-keyfile")) ?? "";
  if (verb === "open" && !argv.includes("--test-passphrase")) {
    const shownKey = argv.includes("--disable-keyring") ? volumeKey : ":64:logon:cryptsetup:uuid-d0";
    luks.tables.set(mapping, `0 8192 crypt ${cipher} ${shownKey} 0 254:7 32768 2 allow_discards sector_size:4096\n`);
    luks.map(mapping, device.path, fake);
  }
  return "";
}

function createCryptenroll(luks: FakeLuksState): FakeProgram {
  let recoveryCount = 0;
  return ({ argv }, fake) => {
    const path = argv.at(-1) ?? "";
    const header = luks.fileHeaders.get(path) ?? luks.headers.get(luks.machine.find(path)?.path ?? "");
    if (header === undefined) return failWith("Failed to load LUKS2 superblock");
    if (luks.isEnrolmentBroken) return failWith("Failed to open TPM2 token: No such file or directory");
    const [keyFile, pcrs] = [optionOf(argv, "--unlock-key-file"), optionOf(argv, "--tpm2-pcrs")];
    const [before, isRecovery] = [listKeySlots(header), argv.includes("--recovery-key")];
    const isUnlocked = keyFile === undefined ? luks.opensWithTpm(header) : opensWithKey(header, fake.text(keyFile));
    const isEnrolling = isRecovery || pcrs !== undefined;
    if (!isUnlocked && (isEnrolling || luks.needsKeyToWipe))
      return failWith("Failed to unlock: Operation not permitted");
    if (pcrs !== undefined) {
      if (luks.tpm === undefined) return failWith("No TPM2 device found.");
      const opens =
        (pcrs === NO_PCRS ? luks.tpmIdentity : luks.tpm) + (pcrs === INITRAMFS_ONLY_PCRS ? INITRAMFS_ONLY : "");
      if (before.some((slot) => slot.kind === "tpm2" && slot.opens.split(":")[1] === opens.split(":")[1]))
        return { stderr: "This PCR set is already enrolled, executing no operation." };
      addKeySlot(header, { kind: "tpm2", opens });
    }
    if (isRecovery) addKeySlot(header, { kind: "recovery", opens: `recovery-${(recoveryCount += 1)}` });
    // Slots are wiped last, so a power loss can leave the old key beside the new one.
    if (fake.isTearing && isEnrolling) return "";
    for (const { id, tokenId } of before.filter(({ kind }) => kind === optionOf(argv, "--wipe-slot"))) {
      delete header.slots[id];
      delete header.tokens[tokenId];
    }
    return isRecovery ? `recovery-${recoveryCount}\n` : "";
  };
}

/** Returns the LUKS programs together with those of the disks below. */
export const createLuksPrograms = (luks: FakeLuksState): Record<string, FakeProgram> => ({
  ...createDiskPrograms(luks.machine),
  cryptsetup: (request, fake) => cryptsetup(luks, request, fake),
  "systemd-cryptenroll": createCryptenroll(luks),
  dmsetup: (request, fake) => {
    const { argv } = request;
    if (argv[1] === "create" || argv[1] === "remove") return createDmsetup(luks.machine)(request, fake);
    const mapping = argv.at(-1) ?? "";
    if (argv[1] !== "info") return (luks.open.has(mapping) && luks.tables.get(mapping)) || failWith("No such device");
    const uuidOf = (path = "") => luks.headers.get(path)?.uuid?.replaceAll("-", "");
    return [...luks.open].map(([name, path]) => `${name} CRYPT-LUKS2-${uuidOf(path)}-${name}\n`).join("");
  },
});
