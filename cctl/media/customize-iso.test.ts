// needs: xorriso
/** Runs `cctl iso customize` with the real xorriso on a small ISO. test/qemu/customized-iso.vm.test.ts boots a real one. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { until } from "../../sandbox/until.ts";
import { unpackCpio } from "../../test/support/boot-media.ts";
import { cctl } from "../cctl.main.ts";
import { packTestChart } from "../../test/support/chart-file.ts";
import { encodeMediaSecretFile } from "../../config/secrets/secret-files.ts";
import { encodeChartFile } from "../../config/kubernetes/chart-files.ts";

const directory = mkdtempSync(join(tmpdir(), "corium-iso-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
const at = (name: string): string => join(directory, name);

function put(name: string, content: string | Uint8Array): string {
  mkdirSync(dirname(at(name)), { recursive: true });
  writeFileSync(at(name), content);
  return at(name);
}

function xorriso(...args: string[]): string {
  const { exitCode, stdout, stderr } = Bun.spawnSync(["xorriso", ...args]);
  if (exitCode !== 0) throw new Error(stderr.toString());
  return stdout.toString();
}

function buildSmallIso(name: string, { label = "CORIUM", isSigned = false } = {}): string {
  rmSync(at("tree"), { recursive: true, force: true });
  if (isSigned) put("tree/corium/initrd.sig", "");
  for (const file of ["corium/vmlinuz", "corium/initrd", "corium/root.img", "boot/grub/eltorito.img"])
    put(`tree/${file}`, new Uint8Array(4096));
  put("tree/boot/grub/grub.cfg", "initrd /corium/media.img");
  xorriso(
    "-as",
    "mkisofs",
    "-R",
    "-V",
    label,
    "-o",
    at(name),
    "--grub2-mbr",
    put("mbr", new Uint8Array(512).fill(1)),
    "-partition_offset",
    "16",
    "-append_partition",
    "2",
    "0xef",
    put("esp", new Uint8Array(65_536)),
    "-appended_part_as_gpt",
    "-b",
    "boot/grub/eltorito.img",
    "-no-emul-boot",
    "-eltorito-alt-boot",
    "-e",
    "--interval:appended_partition_2:all::",
    "-no-emul-boot",
    at("tree"),
  );
  return at(name);
}

async function run(argv: readonly string[], path = process.env["PATH"] ?? "", signal = new AbortController().signal) {
  let text = "";
  const print = (more: string): void => void (text += more);
  const status = await cctl(argv, {
    out: print,
    err: print,
    readStdin: async () => Buffer.from(""),
    env: { CORIUM_DIR: at("store"), PATH: path, USER: "ann" },
    isTerminal: false,
    columns: 80,
    signal,
  });
  return { status, text };
}

const customize = (input: string, output: string, ...flags: string[]) =>
  run(["iso", "customize", input, "--out", at(output), ...flags]);

function extract(iso: string, path: string): Buffer {
  rmSync(at("extracted"), { force: true });
  xorriso("-indev", at(iso), "-osirrox", "on", "-extract", path, at("extracted"));
  return readFileSync(at("extracted"));
}

const modeOf = (name: string): number => statSync(at(name)).mode & 0o777;
const released = buildSmallIso("released.iso");
const document = put(
  "node.yaml",
  "role: worker\njoin: { tokenFrom: { file: /etc/corium/secrets/token } }\ninstall: { disk: { serial: A } }\n",
);
const secret = `token=${put("token", "a-very-secret-value")}`;
beforeAll(async () => expect((await run(["pki", "init"])).status).toBe(0));

describe("a customized ISO", () => {
  test("with only the CA carries the store's new key, waits for a document and keeps both boot records", async () => {
    const { status, text } = await customize(released, "ca.iso", "--operator-ca");
    expect([status, text]).toEqual([0, expect.stringContaining("writes to no disk until you send it a document.")]);
    const key = readFileSync(/kept in (.*)/.exec(text)?.[1] ?? "", "utf8").trim();
    expect(text).toMatch(/kept in .*\/media\/iso-ca-[0-9a-f]{16}\.key\n/);
    const overlay = unpackCpio(extract("ca.iso", "/corium/media.img"));
    expect(JSON.parse(overlay.get("corium-media/claim.json") ?? "")).toMatchObject({ key });
    expect([overlay.has("corium-media/wait-for-document"), modeOf("ca.iso")]).toEqual([true, 0o600]);
    expect(text).not.toContain(key);
    const report = xorriso("-indev", at("ca.iso"), "-report_el_torito", "plain", "-report_system_area", "plain");
    expect(report).toMatch(/BIOS[^]*UEFI[^]*grub2-mbr.*GPT/);
  });

  test("carries the document's chart files in the form that a node reads", async () => {
    const { addon, bytes } = await packTestChart("shop", "");
    const config = put("shop.yaml", JSON.stringify({ role: "single", addons: [addon] }));
    expect((await customize(released, "chart.iso", "--config", config)).text).toContain("./shop.tgz not found");
    put("shop.tgz", bytes);
    expect((await customize(released, "chart.iso", "--config", config)).status).toBe(0);
    const [name, text] = encodeChartFile(bytes);
    expect(encodeMediaSecretFile("renamed.tgz", extract("chart.iso", `/secrets/${name}`))).toEqual([name, text]);
  });

  test("with a document says that it installs, and loses all of that when it is customized again", async () => {
    const first = await customize(released, "a.iso", "--operator-ca", "--config", document, "--secret", secret);
    expect(first).toEqual({ status: 0, text: expect.stringMatching(/WITHOUT ASKING[^]*serial: A/) });
    expect(extract("a.iso", "/config.yaml")).toEqual(readFileSync(document));
    expect(extract("a.iso", "/secrets/token").toString()).toBe("a-very-secret-value");
    expect([...unpackCpio(extract("a.iso", "/corium/media.img")).keys()]).toEqual(["corium-media/claim.json"]);

    const second = await customize(at("a.iso"), "b.iso", "--kernel-arg", "hostname=n1 a=$b;c", "--kernel-arg", "nosmt");
    expect(second.text).toContain("Not kept from it: document, secrets, operator CA and media key.");
    expect(extract("b.iso", "/corium/args").toString()).toBe("args='hostname=n1 a=$b;c nosmt'\n");
    expect(readFileSync(at("b.iso"), "latin1")).not.toMatch(/a-very-secret-value|claim\.json|role: worker/);
    expect(modeOf("b.iso")).toBe(0o644);
  });

  test("with a document's URL does not wait for cctl, and the URL's query is not printed", async () => {
    const url = "corium.config=https://example.com/n.yaml?token=hidden";
    const { text } = await customize(released, "url.iso", "--operator-ca", "--kernel-arg", url);
    expect([text.includes("WITHOUT ASKING"), text.includes("hidden")]).toEqual([true, false]);
    expect(unpackCpio(extract("url.iso", "/corium/media.img")).size).toBe(1);
  });

  test("takes a document and a secret that were saved on Windows", async () => {
    const text = readFileSync(document, "utf8").replaceAll("\n", "\r\n");
    const config = put("windows.yaml", Buffer.from(`\uFEFF${text}`, "utf16le"));
    const token = `token=${put("windows-token", "\uFEFFvalue")}`;
    expect((await customize(released, "windows.iso", "--config", config, "--secret", token)).status).toBe(0);
    expect(extract("windows.iso", "/config.yaml").toString()).toBe(text);
    expect(extract("windows.iso", "/secrets/token").toString()).toBe("value");
  });

  test("removes the secrets that a killed run left next to the same output", async () => {
    const names = [".again.iso.cctl-0123456789abcdef", ".other.iso.cctl-0123456789abcdef", ".again.iso.cctl-notes"];
    for (const name of names) put(`${name}/file-0`, "a secret");
    expect((await customize(released, "again.iso", "--operator-ca")).status).toBe(0);
    expect(names.map((name) => existsSync(at(name)))).toEqual([false, true, true]);
  });

  test("replaces an existing file only with --force, and never its input", async () => {
    put("taken.iso", "old");
    expect((await customize(released, "taken.iso", "--operator-ca")).text).toContain("pass --force");
    expect((await customize(released, "taken.iso", "--operator-ca", "--force")).status).toBe(0);
    expect(modeOf("taken.iso")).toBe(0o600);
    symlinkSync(released, at("link.iso"));
    expect((await customize(released, "link.iso", "--operator-ca", "--force")).text).toContain("is the input file");
    expect((await customize(released, "tree", "--operator-ca", "--force")).text).toContain("is not a regular file");
  });
});

describe("a refusal leaves no file behind", () => {
  const ca = ["--operator-ca"];
  const listFiles = (): string[] => readdirSync(directory, { recursive: true, encoding: "utf8" }).toSorted();
  test.each<[string, string, string[]]>([
    ["it is not an ISO 9660 image", document, ca],
    ["its label is not CORIUM", buildSmallIso("other.iso", { label: "OTHER" }), ca],
    ["is truncated", put("cut.iso", readFileSync(released).subarray(0, 150_000)), ca],
    ["would ignore --kernel-arg and --operator-ca", buildSmallIso("signed.iso", { isSigned: true }), ca],
    ["would ignore --kernel-arg and --operator-ca", at("signed.iso"), ["--kernel-arg", "nosmt"]],
    ["not found", at("missing.iso"), ca],
    ["nothing to add", released, []],
    ["/dev/zero is larger than", released, ["--config", "/dev/zero"]],
    ["--secret needs --config", released, ["--secret", secret]],
    ["bad.yaml is invalid", released, ["--config", put("bad.yaml", "role: boss\n")]],
    [
      "conflicts with api.enabled",
      released,
      [...ca, "--config", put("off.yaml", "role: single\napi: {enabled: false}\n")],
    ],
    ["both name a document", released, ["--config", document, "--kernel-arg", "corium.config=/a"]],
    ["could open a shell", released, ["--kernel-arg", "init=/bin/sh"]],
    ["could be misread at boot", released, ["--kernel-arg", "hostname=it's"]],
    ["did you mean corium.config?", released, ["--kernel-arg", "corium.confg=/a"]],
  ])("%s", async (message, input, flags) => {
    const before = listFiles();
    const { status, text } = await customize(input, "refused.iso", ...flags);
    expect([status === 0, text, listFiles()]).toEqual([false, expect.stringContaining(message), before]);
  });

  /** Returns a PATH whose xorriso runs `script` in place of writing the new ISO. */
  function replaceIsoWriter(script: string): string {
    const wrapper = `#!/bin/sh\ncase "$*" in *-commit) ${script} ;; esac\nexec ${Bun.which("xorriso")} "$@"\n`;
    chmodSync(put("bin/xorriso", wrapper), 0o755);
    return `${at("bin")}:${process.env["PATH"]}`;
  }
  const argv = ["iso", "customize", released, "--out", at("refused.iso"), ...ca];

  test("the disk is full", async () => {
    const line = "xorriso : FAILURE : Image size 123440s exceeds free space on media 2508s";
    const path = replaceIsoWriter(`echo '${line}' >&2; exit 5`);
    const before = listFiles();
    const { text } = await run(argv, path);
    expect([text, listFiles()]).toEqual([expect.stringContaining("not enough free space for the new ISO"), before]);
  });

  test("Ctrl-C ends xorriso", async () => {
    const started = put("started", "");
    const path = replaceIsoWriter(`echo yes >${started}; exec sleep 600`);
    const [before, ctrlC] = [listFiles(), new AbortController()];
    const running = run(argv, path, ctrlC.signal);
    await until("xorriso to start", async () => statSync(started).size > 0);
    ctrlC.abort();
    expect([(await running).status, listFiles()]).toEqual([130, before]);
  });

  test("xorriso is missing", async () => {
    const before = listFiles();
    const { text } = await run(argv, at("tree"));
    expect([text, listFiles()]).toEqual([expect.stringContaining("apt install xorriso"), before]);
  });
});

test.each([
  ["single", "", "backup.recipients"],
  ["worker", "join: { tokenFrom: { file: /token } }\n", "give the worker backup.volumes and backup.recipients"],
])("says first that an encrypted %s waits for its recovery key", async (role, more, advice) => {
  const file = put("encrypted.yaml", `role: ${role}\n${more}install: { disk: { serial: A }, encrypt: tpm2 }\n`);
  const { text } = await customize(released, `encrypted-${role}.iso`, "--config", file);
  expect(text).toMatch(new RegExp(`needs a recovery key[^]*${advice}[^]*wrote [^]*cctl enroll`));
  expect(text).not.toContain("WITHOUT ASKING");
});
