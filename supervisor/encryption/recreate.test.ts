import { describe, expect, test } from "bun:test";
import { SYSTEM_TOKENS } from "../../luks/system/parse.ts";
import {
  FAKE_SYSTEM_DEVICES,
  FAKE_SYSTEM_VOLUMES,
  FakeSystemLuks,
} from "../../test/support/fake-cryptsetup/system-volumes.ts";
import { MachineDied } from "../../test/support/fake-host.ts";
import { finishSystemReset } from "./recreate.ts";

const KEPT = {
  "corium.db": "erased database",
  "etc/machine-id": "machine",
  "etc/systemd/network/40-corium-eno1.network": "[Match]",
};
const BLANK = { "state/blank-reset": "0123abcd" };
const MARKER = SYSTEM_TOKENS.resetMarker;
const ARCHIVE = "reset-kept.json";

const toArchive = (files: Readonly<Record<string, string>>): string =>
  JSON.stringify({ files: Object.fromEntries(Object.entries(files).map(([path, text]) => [path, btoa(text)])) });

interface Scenario {
  readonly marked: readonly ("state" | "data")[];
  readonly archive?: string;
  readonly isRefusedByTpm?: true;
}

function setUp(
  { marked, archive, isRefusedByTpm }: Scenario,
  { tear = "header", hasTpm = true }: { readonly tear?: "header" | "keys"; readonly hasTpm?: boolean } = {},
): FakeSystemLuks {
  const system = new FakeSystemLuks({
    files: {
      "/proc/cmdline": "corium.mode=disk corium.installation=0123abcd\n",
      ...(hasTpm && { "/sys/class/tpm/tpm0/tpm_version_major": "2\n" }),
    },
  });
  system.tear = tear;
  const files = { "corium.db": "SECRET", "etc/machine-id": "SECRET", "api/key.pem": "SECRET" };
  const own = { state: archive === undefined ? {} : { [ARCHIVE]: archive }, data: { "lib/k0s/pki/ca.key": "SECRET" } };
  for (const { role, path } of FAKE_SYSTEM_VOLUMES) {
    const header = system.format(path, [{ kind: "tpm2", opens: isRefusedByTpm ? "tpm:other" : "tpm:first" }]);
    if (marked.includes(role)) header.tokens[MARKER.id] = { type: MARKER.type, keyslots: [] };
    system.headers.set(path, { ...header, volumeKey: "00" });
    system.contentOf(path).putFilesystem({ type: "ext4" }, { ...files, ...own[role] });
  }
  return system;
}

function inspect(system: FakeSystemLuks, role: "state" | "data") {
  const [header, content] = [
    system.headers.get(FAKE_SYSTEM_DEVICES[role]),
    system.contentOf(FAKE_SYSTEM_DEVICES[role]),
  ];
  return {
    /** The original volume key is 0. */
    key: Number(`0x${header?.volumeKey}`),
    isHeaderReadable: header !== undefined,
    opensByTpm: header !== undefined && system.opensWithTpm(header),
    hasResetMarker: header?.tokens[MARKER.id] !== undefined,
    label: content.filesystem?.label,
    files: content.files(),
  };
}

const finish = ({ host }: FakeSystemLuks) => finishSystemReset(host, FAKE_SYSTEM_DEVICES, () => undefined);

const readFiles = ({ files }: ReturnType<typeof inspect>): Readonly<Record<string, string>> =>
  Object.fromEntries([...files].map(([path, { content }]) => [path, content]));

function expectReset(system: FakeSystemLuks, kept: Readonly<Record<string, string>>): void {
  const [state, data] = [inspect(system, "state"), inspect(system, "data")];
  for (const volume of [state, data]) {
    expect(volume).toMatchObject({ isHeaderReadable: true, opensByTpm: true, hasResetMarker: false });
    expect(volume.key).toBeGreaterThan(0);
  }
  expect([state.label, data.label]).toEqual(["corium-state", "corium-data"]);
  expect(readFiles(state)).toEqual(kept);
  expect([{}, { [ARCHIVE]: toArchive(KEPT) }]).toContainEqual(readFiles(data));
}

/** Returns false if the reset finished before the call. */
async function losePowerAt(system: FakeSystemLuks, call: number, when: "before" | "during" | "after") {
  system.host.dieAt(call, when);
  const hasDied = await finish(system).then(
    () => false,
    (thrown: unknown) => thrown instanceof MachineDied || Promise.reject(thrown),
  );
  system.powerOff();
  return hasDied;
}

const FINISHED_RESET: Scenario = { marked: ["state"], archive: toArchive(KEPT) };

const SCENARIOS: readonly (readonly [string, Scenario, Readonly<Record<string, string>>])[] = [
  ["a finished reset keeps its files", FINISHED_RESET, KEPT],
  ["a finished reset keeps nothing if the TPM refuses", { ...FINISHED_RESET, isRefusedByTpm: true }, BLANK],
  ["a damaged archive keeps nothing", { marked: ["state"], archive: "{" }, BLANK],
  ["a marker on the state volume of a node in service keeps nothing", { marked: ["state"] }, BLANK],
  ["a marker on the data volume of a node in service keeps nothing", { marked: ["data"] }, BLANK],
  ["markers on both volumes of a node in service keep nothing", { marked: ["state", "data"] }, BLANK],
];

describe("finishSystemReset", () => {
  test.each([true, false])("only reads the headers if neither has a marker (readable: %p)", async (isReadable) => {
    const system = setUp({ ...FINISHED_RESET, marked: [] });
    if (!isReadable) system.headers.delete(FAKE_SYSTEM_DEVICES.data);
    expect((await finish(system)).ok).toBe(true);
    expect(system.host.calls.map((call) => call.split(" ")[2])).toEqual(["luksDump", "luksDump"]);
  });

  test("changes nothing without a TPM 2", async () => {
    const system = setUp(FINISHED_RESET, { hasTpm: false });
    expect(await finish(system)).toMatchObject({ ok: false, error: { code: "no-tpm2" } });
    expect(system.host.calls.filter((call) => !/luksDump|^files\.(read|stat)/.test(call))).toEqual([]);
  });

  test("formats nothing if the TPM cannot hold a key", async () => {
    const system = setUp(FINISHED_RESET);
    system.isEnrolmentBroken = true;
    expect(await finish(system)).toMatchObject({ error: { code: "tpm-unusable" } });
    expect(system.host.calls.filter((call) => /luksFormat.*\/dev\//.test(call))).toEqual([]);
  });

  test("restores only files on the allow-list, with their usual modes, and removes the archive", async () => {
    const others = [
      "api/key.pem",
      "etc/systemd/network/50-corium-wg0.netdev",
      "etc/systemd/network/40-corium-/../a.link",
    ];
    const archive = toArchive({ ...KEPT, ...Object.fromEntries(others.map((path) => [path, "other"])) });
    const system = setUp({ marked: ["state"], archive });
    expect((await finish(system)).ok).toBe(true);
    expectReset(system, KEPT);
    expect([...inspect(system, "state").files.values()].map(({ mode }) => mode)).toEqual([0o600, 0o444, 0o644]);
    expect(readFiles(inspect(system, "data"))).toEqual({});
  });

  test.each(SCENARIOS)("%s, with a power loss at any call", async (_, scenario, kept) => {
    const faults = [
      ["before", "header"],
      ["during", "header"],
      ["during", "keys"],
      ["after", "header"],
    ] as const;
    for (const [when, tear] of faults) {
      for (let call = 1, hasDied = true; hasDied; call++) {
        const system = setUp(scenario, { tear });
        hasDied = await losePowerAt(system, call, when);
        expect((await finish(system)).ok).toBe(true);
        expectReset(system, kept);
      }
    }
  });

  test("keeps the files through a second power loss, once only the data volume has them", async () => {
    const trial = setUp(FINISHED_RESET);
    await finish(trial);
    const stateFormat = trial.host.calls.findLastIndex((call) => call.includes("luksFormat")) + 1;
    for (const tear of ["header", "keys"] as const) {
      for (let call = 1, hasDied = true; hasDied; call++) {
        const system = setUp(FINISHED_RESET, { tear });
        await losePowerAt(system, stateFormat, "during");
        hasDied = await losePowerAt(system, call, "during");
        expect((await finish(system)).ok).toBe(true);
        expectReset(system, KEPT);
      }
    }
  });

  test("finishes at the next boot after any call fails", async () => {
    const trial = setUp(FINISHED_RESET);
    await finish(trial);
    for (let call = 1; call <= trial.host.calls.length; call++) {
      const system = setUp(FINISHED_RESET);
      system.host.failAt(call);
      await finish(system);
      system.powerOff();
      expect((await finish(system)).ok).toBe(true);
      // An archive that cannot be read is given up, because a damaged state partition must not block a reset.
      expectReset(system, "corium.db" in readFiles(inspect(system, "state")) ? KEPT : BLANK);
    }
  });
});
