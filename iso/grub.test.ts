import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { renderInstalledGrubConfig } from "./grub-installed.ts";
import { renderMediaEarlyGrubConfig, renderMediaGrubConfig } from "./grub-media.ts";
import { GRUB_BIOS_MODULES } from "./grub.ts";
import { renderIpxeScript } from "./ipxe.ts";
import { testNeeding } from "../test/runner/needs.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const image = { architecture: "amd64" as const, version: "1.2.3", rootHash: "ab".repeat(32), hashOffsetBytes: 163_840 };

const scripts = {
  installed: renderInstalledGrubConfig("amd64"),
  medium: renderMediaGrubConfig(image),
  "installed, verified": renderInstalledGrubConfig("amd64", { isVerified: true }),
  "medium, verified": renderMediaGrubConfig(image, { args: "nosmt" }),
  "medium, early": renderMediaEarlyGrubConfig(image.rootHash),
};

describe("GRUB configuration", () => {
  for (const [name, text] of Object.entries(scripts)) {
    testNeeding(["grub-script-check"], `${name}: passes grub-script-check`, () => {
      const directory = mkdtempSync(join(tmpdir(), "grub-"));
      try {
        writeFileSync(join(directory, "grub.cfg"), text);
        const checked = Bun.spawnSync(["grub-script-check", join(directory, "grub.cfg")]);
        expect(checked.stderr.toString()).toBe("");
        expect(checked.exitCode).toBe(0);
      } finally {
        rmSync(directory, { recursive: true, force: true });
      }
    });

    test(`${name}: uses no syntax or command that Debian's signed GRUB lacks`, () => {
      expect(text).not.toMatch(/\$\{[^}]*:-/);
      expect(text).not.toMatch(/^\s*(insmod|eval|read|hashsum)\b/m);
    });
  }

  test("the BIOS core has every command that the scripts call", () => {
    const modules = new Set<string>(GRUB_BIOS_MODULES);
    const module: Readonly<Record<string, string>> = {
      regexp: "regexp",
      load_env: "loadenv",
      save_env: "loadenv",
      probe: "probe",
      search: "search",
      linux: "linux",
      initrd: "linux",
      serial: "serial",
      terminal_input: "terminal",
      sleep: "sleep",
      reboot: "reboot",
      echo: "echo",
      configfile: "configfile",
      source: "configfile",
      "[ ": "test",
      true: "true",
      false: "true",
    };
    for (const [command, name] of Object.entries(module)) {
      expect(Object.values(scripts).join("\n").includes(command), command).toBe(true);
      expect(modules.has(name), name).toBe(true);
    }
  });

  test("a verified script runs no script from a disk, and skips no signature but those of the ESP's data files", () => {
    for (const text of [scripts["installed, verified"], scripts["medium, verified"]]) {
      expect(text).not.toMatch(/^\s*(?:source|configfile) (?!\(memdisk\))/m);
      expect(text).not.toMatch(/--skip-sig(?! -f (?:"\$file"|\S+\/corium\/id\.env) )/);
      expect(text).toContain(" corium.verified=1 ");
    }
    expect(scripts.installed + scripts.medium).not.toContain("corium.verified");
  });

  test("no entry can be edited and none asks for a password", () => {
    for (const text of [scripts.installed, scripts.medium]) {
      expect(text).toContain('set superusers="corium"');
      for (const entry of text.match(/menuentry .*/g) ?? []) expect(entry).toContain("--unrestricted");
    }
  });

  test("both disk and boot media have exactly one entry that starts the rescue menu", () => {
    for (const text of [scripts.installed, scripts.medium]) {
      const entries = text.split(/^(?=\s*menuentry )/m).slice(1);
      const rescuing = entries.filter((entry) => entry.includes("systemd.unit=corium-rescue.target"));
      expect(rescuing.map((entry) => /"([^"]*)"/.exec(entry)?.[1])).toEqual([expect.stringContaining("rescue menu")]);
      expect(text.slice(0, text.indexOf("menuentry"))).toContain('set rescue=""');
      expect(text).toMatch(/^\s*(?:if )?linux .* \$args \$rescue/m);
    }
    for (const [, unit = ""] of scripts.installed.matchAll(/systemd\.unit=(\S+?)"/g)) {
      expect(existsSync(join(import.meta.dir, "rootfs/usr/lib/systemd/system", unit))).toBe(true);
    }
  });

  test("boot media defaults to the live system when asked to renew a disk", () => {
    const [choice = ""] = scripts.medium.split("function start_live");
    expect(choice.match(/^.*set default=.*$/gm)?.at(-1)).toBe(
      String.raw`if regexp 'corium\.renew' "$args"; then set default=live; fi`,
    );
  });

  test("boot media names its initramfs without a variable, so that Ventoy finds it", () => {
    const firstArguments = [...scripts.medium.matchAll(/^\s*initrd (\S+)/gm)].map(([, path]) => path);
    expect(new Set(firstArguments)).toEqual(new Set(["/corium/initrd"]));
    expect(scripts.medium).toContain('function start_live {\n  set root="$medium"\n');
  });

  test("noise on a serial line does not stop an installed machine at a password prompt", () => {
    expect(scripts.installed).toContain("set timeout_style=hidden");
    expect(scripts.installed.indexOf("timeout_style=hidden")).toBeLessThan(scripts.installed.indexOf("menuentry"));
  });

  test("every kernel reboots after a panic and ignores credentials in firmware tables", () => {
    for (const text of [
      scripts.installed,
      scripts.medium,
      renderIpxeScript({ ...image, sha256: "00", isBaked: false, args: "" }),
    ]) {
      expect(text).toContain("panic=10");
      expect(text).toContain("systemd.import_credentials=no");
      expect(text).toContain("raid=noautodetect");
      // Without `gpt`, a power loss while the last partition name is written would leave the kernel with no partitions
      // at all.
      expect(text).toMatch(/ gpt /);
    }
  });
});

describe("iPXE script", () => {
  test("asks for DHCP again if there is no response", () => {
    const text = renderIpxeScript({ ...image, sha256: "00", isBaked: false, args: "" });
    expect(text).toContain("\n:network\nisset ${netX/ip} || dhcp || goto offline\n");
    expect(text).toMatch(/\ngoto again\n:offline\necho .*\nsleep 5\ngoto network\n/);
  });

  test("retries every failed download and prints its URL", () => {
    const text = renderIpxeScript({ ...image, sha256: "cd".repeat(32), isBaked: true, args: "corium.ntp=10.0.0.1" });
    const fetches = text.split("\n").filter((line) => /^(kernel|initrd|boot)\b/.test(line));
    expect(fetches.length).toBe(5);
    for (const line of fetches) expect(line).toEndWith("|| goto failed");
    expect(text).toMatch(/:failed\necho .*\$\{cwduri\}/);
    expect(text).toContain(`corium.sha256=${"cd".repeat(32)}`);
    expect(text).toContain("isset ${args} || set args corium.ntp=10.0.0.1\n");
  });
});
