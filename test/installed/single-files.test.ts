/**
 * The binaries for other platforms cannot run here, so these tests inspect their contents. Their runtimes are
 * downloaded once from the npm registry.
 */
// budget: 480 s
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runBuildTool } from "../../iso/build/run.ts";
import { stripMachOSignature } from "../../cctl/packaging/mach-o.ts";
import type { CctlPlatform } from "../../cctl/packaging/model.ts";
import { buildSingleFileBinary } from "../../cctl/packaging/single-file.ts";
import { testNeeding } from "../runner/needs.ts";
import { repositoryRoot } from "../support/guides.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(200_000);

const out = mkdtempSync(join(tmpdir(), "corium-package-"));
afterAll(() => rmSync(out, { recursive: true }));

const command = [process.execPath, join(repositoryRoot, "cctl/packaging/package.main.ts"), "--out", out];
const built = (platform: CctlPlatform): Buffer =>
  readFileSync(buildSingleFileBinary(platform, { version: "1.2.3", out, work: out }));

/** Returns the load commands of a Mach-O file, each with its bytes. */
function loadCommands(file: Buffer): readonly { readonly kind: number; readonly bytes: Buffer }[] {
  let at = 32;
  const commands = Array.from({ length: file.readUInt32LE(16) }, () => {
    const bytes = file.subarray(at, (at += file.readUInt32LE(at + 4)));
    return { kind: bytes.readUInt32LE(0), bytes };
  });
  expect(at - 32).toBe(file.readUInt32LE(20));
  return commands;
}

const signatureOf = (file: Buffer): Buffer | undefined => loadCommands(file).find(({ kind }) => kind === 0x1d)?.bytes;

testNeeding(
  ["dpkg-deb"],
  "builds a binary for this machine that runs under any name, its Debian package and their checksums",
  () => {
    const platform = `linux-${process.arch}`;
    runBuildTool([...command, "--release", platform]);
    const sh = (line: string): string => runBuildTool(["sh", "-ec", line], { cwd: out, env: { HOME: out } });
    expect(sh("sha256sum --check SHA256SUMS")).toMatch(
      /^cctl-linux-\w+: OK\ncctl_[\d.]+_\w+\.deb: OK\nLICENSES: OK\n$/,
    );
    expect(sh(`./cctl-${platform} version`)).toMatch(/^cctl [\d.]+\n$/);
    expect(sh("dpkg-deb --extract cctl_*.deb root; root/usr/bin/cctl pki init")).toStartWith("operator CA");
    expect(sh("bash -c '. root/usr/share/bash-completion/completions/cctl; complete -p cctl'")).toEndWith(" cctl\n");
  },
);

test("linux-arm64 is an ELF file for that CPU", () => {
  const file = built("linux-arm64");
  expect([file.toString("latin1", 0, 4), file.readUInt16LE(18)]).toEqual(["\u007fELF", 0xb7]);
});

test("darwin-arm64 has a signature that matches each of its pages", () => {
  const file = built("darwin-arm64");
  expect([file.readUInt32LE(0), file.readUInt32LE(4)]).toEqual([0xfeed_facf, 0x0100_000c]);
  const signedBytes = signatureOf(file)?.readUInt32LE(8) ?? 0;
  const directory = file.subarray(signedBytes + file.readUInt32BE(signedBytes + 16));
  expect([directory.readUInt32BE(0), directory.readUInt32BE(32)]).toEqual([0xfade_0c02, signedBytes]);
  const pageBytes = 2 ** directory.readUInt8(39);
  const hashes = Array.from({ length: Math.ceil(signedBytes / pageBytes) }, (_, page) =>
    createHash("sha256")
      .update(file.subarray(page * pageBytes, Math.min(signedBytes, (page + 1) * pageBytes)))
      .digest(),
  );
  expect(directory.indexOf(Buffer.concat(hashes))).toBe(directory.readUInt32BE(16));
});

test("darwin-x64 has its invalid signature removed", () => {
  const file = built("darwin-x64");
  expect([file.readUInt32LE(0), file.readUInt32LE(4), signatureOf(file)]).toEqual([
    0xfeed_facf,
    0x0100_0007,
    undefined,
  ]);
  const last = loadCommands(file).findLast(({ kind }) => kind === 0x19)?.bytes ?? file;
  expect(Number(last.readBigUInt64LE(40) + last.readBigUInt64LE(48))).toBe(file.length);
  expect(stripMachOSignature(Buffer.from("#!/bin/sh\n".repeat(9)))).toBeUndefined();
});

test("refuses an unknown package kind and lists the valid ones", () => {
  expect(() => runBuildTool([...command, "windows"])).toThrow(
    /failed with 2:\npackage: unknown package kind 'windows'[^]*darwin-arm64/,
  );
});
