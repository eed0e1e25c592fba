import { describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";

import { Decrypter, Encrypter } from "age-encryption";
import type { AppError } from "../kit/app-error.ts";
import type { Result } from "../kit/result.ts";
import { Secret } from "../kit/secret.ts";
import { operatorKey, SAMPLE_CONTENT, SAMPLE_FACTS } from "../test/support/sample-backup.ts";
import { decrypt, encrypt, makeIdentity, type Opener, recipientsOf } from "./age.ts";
import { openBackup, sealBackup } from "./archive.ts";
import type { Reader } from "./judge.ts";
import { type Member, packTar, unpackTar } from "./tar.ts";

const [ann, bob, eve] = [await operatorKey(), await operatorKey(), await operatorKey()];

function must<T>(result: Result<T, AppError>): T {
  if (!result.ok) throw new Error(result.error.message);
  return result.value;
}

const LONG = `/etc/systemd/system/${"unit".repeat(20)}.d/50-corium.conf`;
const content = {
  ...SAMPLE_CONTENT,
  k0s: Buffer.alloc(150_000, "k0s"),
  files: [...SAMPLE_CONTENT.files, { path: LONG, mode: 0o644, content: Buffer.from("") }],
};
const sealed = must(await sealBackup(SAMPLE_FACTS, content, [ann.recipient, bob.recipient]));

async function verdict(bytes: Uint8Array, opener: Opener = ann.key, reader?: Reader): Promise<string> {
  const opened = await openBackup({ name: "b.age", bytes }, opener, reader);
  return opened.ok ? "good" : `${opened.error.code}: ${opened.error.message}`;
}

/** The sealed one, unpacked, edited and encrypted again. */
async function edited(edit: (members: readonly Member[]) => readonly Member[]): Promise<Uint8Array> {
  const members = unpackTar(must(await decrypt(sealed.bytes, ann.key))) ?? [];
  return must(await encrypt(packTar(edit(members), 0), [ann.recipient])).bytes;
}

describe("a sealed backup", () => {
  test("opens whole for each recipient and for its maker, and shows nothing to others", async () => {
    for (const opener of [ann.key, bob.key, sealed.opener]) {
      const opened = must(await openBackup({ name: "b.age", bytes: sealed.bytes }, opener));
      expect(opened).toEqual({ ...content, manifest: sealed.manifest });
    }
    expect(sealed.manifest).toMatchObject({ ...SAMPLE_FACTS, format: 1 });
    expect(Buffer.from(sealed.bytes).toString("latin1")).not.toMatch(/hunter2|shop|k0sk0s/);
  });

  test("is not made for nobody, or for a key that is none", async () => {
    for (const recipients of [[], ["age1nonsense"]]) {
      expect(await sealBackup(SAMPLE_FACTS, content, recipients)).toMatchObject({ error: { code: "backup-key" } });
    }
  });

  test.each([0, 1, 65_535, 65_536, 65_537, 131_072])("our cipher and the library's agree on %d bytes", async (size) => {
    const plain = new Uint8Array(size).fill(7);
    const [encrypter, decrypter] = [new Encrypter(), new Decrypter()];
    encrypter.addRecipient(ann.recipient);
    decrypter.addIdentity(ann.key.reveal().split("\n")[1] ?? "");
    expect(await decrypter.decrypt(must(await encrypt(plain, [ann.recipient])).bytes)).toEqual(plain);
    expect(must(await decrypt(await encrypter.encrypt(plain), ann.key))).toEqual(plain);
  });

  test.skipIf(Bun.which("age") === null)("is opened by the programs age and tar, and its secrets stay private", () => {
    const folder = mkdtempSync(`${tmpdir()}/corium-backup-`);
    try {
      writeFileSync(`${folder}/key`, bob.key.reveal());
      const plain = Bun.spawnSync(["age", "-d", "-i", `${folder}/key`], { stdin: sealed.bytes });
      const unpacked = Bun.spawnSync(["tar", "x", "-C", folder], { stdin: plain.stdout });
      expect([plain.exitCode, unpacked.exitCode, unpacked.stderr.toString()]).toEqual([0, 0, ""]);
      expect(readFileSync(`${folder}/k0s.tar.gz`)).toEqual(content.k0s);
      expect(statSync(`${folder}/files/etc/corium/secrets/registry`).mode & 0o777).toBe(0o600);
      expect(statSync(`${folder}/files${LONG}`).size).toBe(0);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});

describe("refused by name", () => {
  const { bytes } = sealed;
  const headerBytes = Buffer.from(bytes).indexOf("\n--- ") + 49;

  test("cut, wherever", async () => {
    const chunkEnd = headerBytes + 16 + 65_552;
    for (const size of [0, 10, 100, headerBytes - 1, headerBytes, headerBytes + 16, chunkEnd, bytes.length - 1]) {
      expect(await verdict(bytes.subarray(0, size))).toStartWith("backup-cut: b.age was cut ");
    }
  });

  test("changed in one bit, wherever, or lengthened", async () => {
    const stanzasEnd = Buffer.from(bytes).indexOf("-> corium/length");
    for (let at = 0; at < bytes.length; at += at < headerBytes + 20 ? 3 : 9973) {
      const flipped = bytes.with(at, (bytes[at] ?? 0) ^ 1);
      // A file key that does not unwrap looks like somebody else's.
      expect(await verdict(flipped)).toMatch(at < stanzasEnd ? /^backup-(foreign|key|changed)/ : /^backup-changed/);
    }
    expect(await verdict(Buffer.concat([bytes, Buffer.from("\n")]))).toStartWith("backup-changed");
  });

  test("changed by somebody who has a key", async () => {
    const other = (member: Member) => (member.name === "corium.db" ? { ...member, content: Buffer.from("x") } : member);
    expect(await verdict(await edited((all) => all.map(other)))).toContain("corium.db is not what its manifest says");
    expect(await verdict(await edited((all) => all.slice(0, -1)))).toContain(`files${LONG} is missing`);
    expect(await verdict(await edited((all) => all.slice(1)))).toStartWith("backup-foreign");
  });

  test("a path that leads elsewhere", async () => {
    const files = [{ path: "/etc/../../x", mode: 0o600, content: Buffer.from("") }];
    const odd = must(await sealBackup(SAMPLE_FACTS, { ...content, files }, [ann.recipient]));
    expect(await verdict(odd.bytes)).toStartWith("backup-changed");
  });

  test("another's key, no key, no backup", async () => {
    expect(await verdict(bytes, eve.key)).toBe("backup-key: b.age was not encrypted to this key");
    expect(await verdict(bytes, new Secret("k", "AGE-SECRET-KEY-1XYZ"))).toBe("backup-key: b.age can't be opened");
    expect(await verdict(Buffer.from("role: single\n"))).toStartWith("backup-foreign: b.age is no backup");
  });

  test("made by a newer release", async () => {
    const same = { release: "0.1.0-dev", k0sVersion: "v1.36.3+k0s.2", stateSchema: 4 };
    expect(await verdict(bytes, ann.key, same)).toBe("good");
    expect(await verdict(bytes, ann.key, { release: "0.2.0", k0sVersion: "v1.37.0+k0s.0" })).toBe("good");
    for (const older of [{ release: "0.0.9" }, { k0sVersion: "v1.36.3+k0s.1" }, { stateSchema: 3 }]) {
      expect(await verdict(bytes, ann.key, { ...same, ...older })).toStartWith("backup-newer: b.age was made by a");
    }
    const manifest = { name: "manifest.json", mode: 0o600, content: Buffer.from('{"format":2,"release":"9.0.0"}') };
    expect(await verdict(await edited(() => [manifest]))).toContain("a newer release, 9.0.0: it has format 2");
  });
});

test.each(["\uFEFF", "  "])("a key that was pasted behind %j is still a key", async (before) => {
  const key = await makeIdentity();
  const pasted = new Secret("key", `${before}${/^AGE-.*/m.exec(key.reveal())?.[0]}\r\n`);
  const found = await recipientsOf(pasted);
  expect([found.ok, found]).toEqual([true, await recipientsOf(key)]);
});
