import { describe, expect, test } from "bun:test";
import type { BootFacts } from "../../lib/core/paths.ts";
import type { HttpClient, HttpRequest } from "../../lib/core/ports.ts";
import { appError, formatError } from "../../lib/core/app-error.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { err, ok } from "../../lib/core/result.ts";
import { TEST_CA_PEM } from "../../test/fuzz/secrets.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { terraformUserData } from "../../test/support/seeds.ts";
import { findDocument } from "./find-document.ts";
import type { SeedFile, DocumentSearchResult } from "./source.ts";
import { sha256Of } from "../../lib/core/sha256.ts";

const NODE_CONFIG = "/etc/corium/config.yaml";
const IMAGE_CONFIG = "/usr/share/corium/config.yaml";
const MEDIUM = "/run/corium/medium";
const single = "role: single\n";
const named = (name: string): string => `role: single\nnode: {name: ${name}}\n`;
const boot: BootFacts = { mode: "live", medium: { device: "/dev/sr0", mountPoint: MEDIUM } };

interface Environment {
  readonly files?: Readonly<Record<string, string | Uint8Array>>;
  readonly cmdline?: string;
  readonly http?: HttpClient;
  /** The seed files found on removable media. */
  readonly seeds?: readonly SeedFile[];
}

function find({ files = {}, cmdline = "", http, seeds = [] }: Environment): Promise<DocumentSearchResult> {
  const host = fakeHost({ files, ...(http === undefined ? {} : { http }) });
  const readSeeds = async () => ok({ files: seeds, notes: [] });
  return findDocument(host, { paths: nodePaths(), boot, cmdline, readSeeds });
}

const usbSeed = (text: string, device = "/dev/sdb1"): SeedFile => ({
  origin: `config.yaml on ${device} (CORIUM)`,
  isOurs: true,
  content: ok(new TextEncoder().encode(text)),
});
const cidataSeed = (text: string): SeedFile => ({
  origin: "user-data on /dev/sr0 (CIDATA)",
  isOurs: false,
  content: ok(new TextEncoder().encode(text)),
});

const serve =
  (body: string, seen: HttpRequest[] = [], status = 200): HttpClient =>
  (request) => {
    seen.push(request);
    return Promise.resolve(ok({ status, body: new TextEncoder().encode(body), url: request.url }));
  };

describe("no document is found", () => {
  const searchReport = async (world: Environment): Promise<readonly string[]> => {
    const source = await find(world);
    if (source.kind !== "none") throw new Error(JSON.stringify(source));
    return [...source.notes, ...(source.looked ?? [])];
  };

  test("lists every location that was searched", async () => {
    expect(await searchReport({})).toEqual([
      "/etc/corium has no config.yaml",
      `${MEDIUM} has no config.yaml or user-data`,
      "no USB drive or disc with a filesystem is attached",
      "corium.config= is not on the kernel command line",
      "/usr/share/corium has no config.yaml",
    ]);
  });

  test("points out a file with a similar name and gives the correct name", async () => {
    const files = {
      "/etc/corium/config.yml": single,
      [`${MEDIUM}/config.yaml.txt`]: single,
      [`${MEDIUM}/boot.cat`]: "",
      [`${MEDIUM}/corium/root.img`]: "",
    };
    const looked = await searchReport({ files });
    expect(looked).toContain("/etc/corium has no config.yaml (found 'config.yml': rename to config.yaml)");
    expect(looked).toContain(
      `${MEDIUM} has no config.yaml or user-data (found 'config.yaml.txt': rename to config.yaml)`,
    );
  });

  test("reports an empty file as empty, and not also as missing", async () => {
    const looked = await searchReport({ files: { [NODE_CONFIG]: "" } });
    expect(looked.filter((line) => line.includes("/etc/corium"))).toEqual([
      `skipped ${NODE_CONFIG}: the content is empty`,
    ]);
  });
});

function expectFound(source: DocumentSearchResult): DocumentSearchResult & { readonly kind: "found" } {
  if (source.kind !== "found") throw new Error(JSON.stringify(source));
  return source;
}

function expectFailed(source: DocumentSearchResult): { readonly text: string; readonly retryable: boolean } {
  if (source.kind !== "failed") throw new Error(JSON.stringify(source));
  return { text: formatError(source.error), retryable: source.retryable };
}

describe("precedence", () => {
  const files = {
    [NODE_CONFIG]: named("own"),
    [`${MEDIUM}/config.yaml`]: named("seed"),
    "/arg.yaml": named("arg"),
    [IMAGE_CONFIG]: single,
  };
  const cmdline = "corium.config=/arg.yaml";

  test("prefers /etc/corium/config.yaml, then the boot media, then the kernel argument, then the image default", async () => {
    expect(expectFound(await find({ files, cmdline })).origin).toBe(NODE_CONFIG);
    const { [NODE_CONFIG]: _own, ...noOwn } = files;
    expect(expectFound(await find({ files: noOwn, cmdline })).origin).toBe(`${MEDIUM}/config.yaml`);
    const { [`${MEDIUM}/config.yaml`]: _seed, ...noSeed } = noOwn;
    expect(expectFound(await find({ files: noSeed, cmdline })).origin).toBe("corium.config=/arg.yaml");
    const baked = expectFound(await find({ files: noSeed }));
    expect(baked).toMatchObject({ origin: IMAGE_CONFIG, text: single, sha256: sha256Of(single), pinned: false });
  });

  test("prefers the node's own document over leftover seed media, and names both", async () => {
    const { origin, notes } = expectFound(await find({ files, cmdline }));
    expect(origin).toBe(NODE_CONFIG);
    expect(notes).toEqual([
      `${MEDIUM}/config.yaml is ignored: ${NODE_CONFIG} takes precedence`,
      `corium.config=/arg.yaml is ignored: ${NODE_CONFIG} takes precedence`,
    ]);
    const same = { [NODE_CONFIG]: single, [`${MEDIUM}/config.yaml`]: single };
    expect(expectFound(await find({ files: same })).notes).toEqual([]);
  });

  test("warns that meta-data and network-config on the boot media are ignored", async () => {
    const seed = {
      [`${MEDIUM}/user-data`]: `corium:\n  ${single}`,
      [`${MEDIUM}/meta-data`]: "",
      [`${MEDIUM}/network-config`]: "version: 2",
    };
    const source = expectFound(await find({ files: seed }));
    expect(source.origin).toBe(`${MEDIUM}/user-data`);
    expect(source.notes).toEqual([
      expect.stringMatching(/meta-data is ignored.*node\.name/),
      expect.stringMatching(/network-config is ignored.*links/),
    ]);
  });

  test("unwraps user-data from every source, and pins the file as it is served", async () => {
    const wrapped = terraformUserData(single);
    const pinned = {
      cmdline: `corium.config=https://seed.example/a corium.config.sha256=${sha256Of(wrapped)}`,
      http: serve(wrapped),
    };
    const inFiles = Object.keys(files).map((path) => ({
      files: { [path]: wrapped },
      cmdline: path === IMAGE_CONFIG ? "" : cmdline,
    }));
    for (const world of [
      ...inFiles,
      { seeds: [cidataSeed(wrapped)] },
      pinned,
      { ...pinned, files: { [NODE_CONFIG]: single } },
    ])
      expect(await find(world)).toMatchObject({ text: single, sha256: sha256Of(single) });
    expect((await find({ seeds: [cidataSeed(terraformUserData("users: []"))] })).kind).toBe("none");
  });

  test("never skips user-data that is a document with a syntax error, in Latin-1 or truncated", async () => {
    const search = (data: string | Uint8Array) =>
      find({ files: { [IMAGE_CONFIG]: single, [`${MEDIUM}/user-data`]: data } });
    for (const text of [`${single}node:\n\tname: a\n`, '"corium":\n\trole: single\n'])
      expect(expectFound(await search(text)).text).toBe(text);
    expect(expectFailed(await search(Buffer.from(`${single}# café\n`, "latin1"))).text).toContain("not UTF-8");
    expect(expectFailed(await search(terraformUserData(single).slice(0, 60))).text).toContain("truncated");
  });

  test("reads user-data with a BOM and CRLF line endings, or without a #cloud-config line", async () => {
    const windows = `\ufeff#cloud-config\r\ncorium:\r\n  role: single\r\n`;
    const origin = "user-data on /dev/sr0 (CIDATA)";
    for (const text of [windows, "corium:\n  role: single\n"]) {
      const files = { [IMAGE_CONFIG]: "role: worker\n" };
      expect(expectFound(await find({ files, seeds: [cidataSeed(text)] })).origin).toBe(origin);
    }
    const none = await find({ seeds: [cidataSeed("users: [{name: ops}]\n")] });
    expect(none.kind).toBe("none");
    expect(none.notes.join()).toContain(`skipped ${origin}`);
  });

  test("finds nothing when there is no source", async () => {
    expect((await find({})).kind).toBe("none");
  });

  test("a cloud-config that carries only an SSH key does not mask the configuration baked into the image", async () => {
    const seeds = [cidataSeed("#cloud-config\nssh_authorized_keys: [a]\n")];
    const source = expectFound(await find({ files: { [IMAGE_CONFIG]: single }, seeds }));
    expect(source.origin).toBe(IMAGE_CONFIG);
    expect(source.notes.join()).toContain("skipped user-data on /dev/sr0 (CIDATA)");
  });

  test("skips user-data that is a script, but uses a malformed cloud-config that has a corium block", async () => {
    const files = { [IMAGE_CONFIG]: single };
    expect(expectFound(await find({ files, seeds: [cidataSeed("#!/bin/sh\necho 'a: b: c'\n")] })).origin).toBe(
      IMAGE_CONFIG,
    );
    const broken = cidataSeed("#cloud-config\nwrite_files:\n- a\n  b: c: d\ncorium:\n  role: single\n");
    expect(expectFound(await find({ files, seeds: [broken] })).origin).toBe("user-data on /dev/sr0 (CIDATA)");
  });

  test("treats an empty or comment-only file as absent", async () => {
    expect(expectFound(await find({ files: { [NODE_CONFIG]: "", [IMAGE_CONFIG]: single } })).origin).toBe(IMAGE_CONFIG);
    expect(
      expectFound(await find({ files: { [NODE_CONFIG]: "# role: single\n", [IMAGE_CONFIG]: single } })).origin,
    ).toBe(IMAGE_CONFIG);
  });

  test("fails on a misspelt /etc/corium/config.yaml instead of using the image default", async () => {
    const { text } = expectFailed(await find({ files: { [NODE_CONFIG]: "rolle: single\n", [IMAGE_CONFIG]: single } }));
    expect(text).toContain(NODE_CONFIG);
    expect(text).toContain("role");
  });

  test("returns an invalid Corium document, so that its errors are reported", async () => {
    expect(expectFound(await find({ files: { [NODE_CONFIG]: "role: master\n", [IMAGE_CONFIG]: single } })).text).toBe(
      "role: master\n",
    );
  });

  test("UTF-16 is stored as UTF-8, and a UTF-8 byte order mark stays in the text and its checksum", async () => {
    const search = async (data: Uint8Array) => expectFound(await find({ files: { [NODE_CONFIG]: data } }));
    const marked = `\ufeff${single}`;
    const [utf16, utf8] = [await search(Buffer.from(marked, "utf16le")), await search(Buffer.from(marked))];
    expect([utf16.text, utf16.sha256, utf16.isWrapped]).toEqual([single, sha256Of(single), true]);
    expect([utf8.text, utf8.sha256, utf8.isWrapped]).toEqual([marked, sha256Of(marked), undefined]);
  });

  test("UTF-16 without a byte order mark stops the search and names the source", async () => {
    const utf16 = Buffer.from(single, "utf16le");
    expect(expectFailed(await find({ files: { [NODE_CONFIG]: utf16, [IMAGE_CONFIG]: single } })).text).toContain(
      NODE_CONFIG,
    );
  });

  test("a document of more than 1 MiB stops the search", async () => {
    const files = { [NODE_CONFIG]: `${single}#${"x".repeat(1024 * 1024)}`, [IMAGE_CONFIG]: single };
    expect(expectFailed(await find({ files })).text).toContain(NODE_CONFIG);
  });
});

describe("seed media", () => {
  const files = { [IMAGE_CONFIG]: single };
  const embedded = "#cloud-config\nusers: []\ncorium:\n  node: {name: seed}\n  role: single\n";

  test("rank between /etc/corium/config.yaml and the kernel argument, and unused sources are named", async () => {
    const all = { files: { ...files, "/arg.yaml": named("arg") }, cmdline: "corium.config=/arg.yaml" };
    const seeds = [usbSeed(named("seed"))];
    const { origin, notes } = expectFound(await find({ ...all, seeds }));
    expect(origin).toBe("config.yaml on /dev/sdb1 (CORIUM)");
    expect(notes).toEqual([`corium.config=/arg.yaml is ignored: ${origin} takes precedence`]);
    const own = expectFound(await find({ files: { [NODE_CONFIG]: single }, seeds }));
    expect(own.origin).toBe(NODE_CONFIG);
    expect(own.notes).toEqual([`${origin} is ignored: ${NODE_CONFIG} takes precedence`]);
  });

  test("that are unreadable or conflicting do not block a node that has its own document", async () => {
    const seeds = [usbSeed(named("a")), usbSeed(named("b"), "/dev/sdc1")];
    expect(expectFound(await find({ files: { [NODE_CONFIG]: single }, seeds })).origin).toBe(NODE_CONFIG);
    const hung: SeedFile = { ...usbSeed(""), content: err(appError("seed", "it hangs")) };
    expect(expectFound(await find({ files: { [NODE_CONFIG]: single }, seeds: [hung] })).origin).toBe(NODE_CONFIG);
  });

  test("that conflict are refused with both named, whichever devices they are on", async () => {
    for (const other of [usbSeed(named("b"), "/dev/sdc1"), cidataSeed("corium: {role: single}\n")]) {
      const { text, retryable } = expectFailed(await find({ files, seeds: [usbSeed(named("a")), other] }));
      expect(text).toContain("config.yaml on /dev/sdb1 (CORIUM)");
      expect(text).toContain(other.origin);
      expect(retryable).toBe(false);
    }
    const { text } = expectFailed(
      await find({ files: { [`${MEDIUM}/config.yaml`]: named("a") }, seeds: [usbSeed(named("b"))] }),
    );
    expect(text).toContain(`${MEDIUM}/config.yaml`);
    expect(text).toContain("/dev/sdb1");
  });

  test("with the same content do not conflict, even if one is inside a cloud-config", async () => {
    const seeds = [usbSeed(named("seed")), usbSeed(named("seed"), "/dev/sdc1"), cidataSeed(embedded)];
    expect(expectFound(await find({ files, seeds })).origin).toBe("config.yaml on /dev/sdb1 (CORIUM)");
  });

  test("that differ only in a secret conflict", async () => {
    const worker = (token: string): string => `role: worker\njoin: {token: ${token}}\n`;
    expect(
      expectFailed(
        await find({
          files,
          seeds: [usbSeed(worker("a")), cidataSeed(`corium: {${"role: worker, join: {token: b}"}}\n`)],
        }),
      ).text,
    ).toContain("two different documents");
  });

  test("that cannot be read stop the search, even if another seed is valid", async () => {
    const content = err(appError("seed", "failed to mount /dev/sdc1: timed out"));
    const hung: SeedFile = { origin: "config.yaml on /dev/sdc1 (CORIUM)", isOurs: true, content };
    const { text } = expectFailed(await find({ files, seeds: [usbSeed(single), hung] }));
    expect(text).toContain("config.yaml on /dev/sdc1 (CORIUM)");
    expect(text).toContain("timed out");
  });

  test("are skipped if empty, but stop the search if config.yaml is misspelt", async () => {
    expect(expectFound(await find({ files, seeds: [usbSeed(""), cidataSeed("\n")] })).origin).toBe(IMAGE_CONFIG);
    expect(expectFailed(await find({ files, seeds: [usbSeed("rolle: single\n")] })).text).toContain("/dev/sdb1");
  });

  test("stop the search when block devices cannot be listed", async () => {
    const readSeeds = async () => err(appError("lsblk", "lsblk failed: exit status 1"));
    const host = fakeHost({ files });
    expect(expectFailed(await findDocument(host, { paths: nodePaths(), cmdline: "", readSeeds })).text).toContain(
      "lsblk",
    );
  });

  test("are not read if the image has cloud-init, whose merged config is used instead", async () => {
    const merged = "/var/lib/cloud/instance/cloud-config.txt";
    const cloud = { ...files, "/usr/bin/cloud-init": "", [`${MEDIUM}/config.yaml`]: named("medium") };
    const seeds = [usbSeed(named("stick"))];
    expect(expectFound(await find({ files: { ...cloud, [merged]: embedded }, seeds })).origin).toBe(merged);
    expect(expectFound(await find({ files: { ...cloud, [merged]: "#cloud-config\nusers: []\n" }, seeds })).origin).toBe(
      IMAGE_CONFIG,
    );
    expect(expectFound(await find({ files: cloud, seeds })).origin).toBe(IMAGE_CONFIG);
    const without = expectFound(await find({ files: { ...files, [merged]: embedded }, seeds }));
    expect(without.origin).toBe("config.yaml on /dev/sdb1 (CORIUM)");
  });
});

describe("corium.config=", () => {
  test("fails on an empty value instead of using the image default", async () => {
    const { text, retryable } = expectFailed(
      await find({ files: { [IMAGE_CONFIG]: single }, cmdline: "corium.config= quiet" }),
    );
    expect(text).toContain("corium.config= has no value");
    expect(retryable).toBe(false);
  });

  test("with an empty value does not block a higher-priority document", async () => {
    const files = { "/etc/corium/config.yaml": single };
    expect(expectFound(await find({ files, cmdline: "corium.config=" })).text).toBe(single);
  });

  test("looks for a path in the running system and on the boot media", async () => {
    const files = { [`${MEDIUM}/nodes/a.yaml`]: single };
    expect(expectFound(await find({ files, cmdline: "corium.config=/nodes/a.yaml" })).text).toBe(single);
    expect(expectFound(await find({ files, cmdline: "corium.config=medium:/nodes/a.yaml" })).text).toBe(single);
  });

  test("stops the search if the file does not exist", async () => {
    const { text, retryable } = expectFailed(
      await find({ files: { [IMAGE_CONFIG]: single }, cmdline: "corium.config=/gone.yaml" }),
    );
    expect(text).toContain("/gone.yaml");
    expect(retryable).toBe(false);
  });

  test("fetches https with a timeout, a size limit and the given CA", async () => {
    const seen: HttpRequest[] = [];
    const cmdline = "corium.config=https://seed.example.net/a.yaml?token=s3cr3t corium.config.ca=/ca.pem";
    const source = expectFound(await find({ files: { "/ca.pem": "PEM" }, cmdline, http: serve(single, seen) }));
    expect(seen[0]).toMatchObject({ timeoutMs: 30_000, maxBytes: 1024 * 1024, trust: "PEM", isPinned: false });
    expect(source.origin).toBe("corium.config=https://seed.example.net/a.yaml");
    expect(JSON.stringify(source)).not.toContain("s3cr3t");
  });

  test("trusts a CA that is given as a TRUSTED CERTIFICATE block", async () => {
    const seen: HttpRequest[] = [];
    const files = { "/ca.pem": TEST_CA_PEM.replaceAll(" CERTIFICATE", " TRUSTED CERTIFICATE") };
    const cmdline = "corium.config=https://seed.example.net/a.yaml corium.config.ca=/ca.pem";
    await find({ files, cmdline, http: serve(single, seen) });
    expect(seen[0]?.trust).toBe(TEST_CA_PEM);
  });

  test("reports an unreachable server as a retryable failure instead of using the default", async () => {
    const http: HttpClient = () => Promise.resolve(err(appError("refused", "seed.example.net refused the connection")));
    const source = await find({
      files: { [IMAGE_CONFIG]: single },
      cmdline: "corium.config=https://seed.example.net/a",
      http,
    });
    expect(expectFailed(source)).toMatchObject({ retryable: true });
  });

  test.each([
    [404, false],
    [503, true],
  ])("reports HTTP status %p with retryable=%p", async (status, retryable) => {
    const http = serve("gone", [], status);
    expect(expectFailed(await find({ cmdline: "corium.config=https://h/a", http })).retryable).toBe(retryable);
  });

  test("refuses plain http without a hash, and with a hash warns about secrets in the document", async () => {
    expect(expectFailed(await find({ cmdline: "corium.config=http://h/a", http: serve(single) })).text).toContain(
      "plain http",
    );
    const document = "role: worker\njoin: {token: hunter2}\n";
    const cmdline = `corium.config=http://h/a corium.config.sha256=${sha256Of(document)}`;
    const source = expectFound(await find({ cmdline, http: serve(document) }));
    expect(source.pinned).toBe(true);
    expect(source.notes.join()).toContain("join.token");
    expect(source.notes.join()).not.toContain("hunter2");
  });

  test("refuses a hash mismatch and shows both hashes", async () => {
    const cmdline = `corium.config=https://h/a corium.config.sha256=${"0".repeat(64)}`;
    const { text } = expectFailed(await find({ cmdline, http: serve(single) }));
    expect(text).toContain("0".repeat(64));
    expect(text).toContain(sha256Of(single));
  });

  test("refuses a pinned document that conflicts with the boot media, and names both", async () => {
    const cmdline = `corium.config=https://h/a corium.config.sha256=${sha256Of(single)}`;
    const files = { [`${MEDIUM}/config.yaml`]: named("seed") };
    const { text } = expectFailed(await find({ files, cmdline, http: serve(single) }));
    expect(text).toContain("corium.config=https://h/a");
    expect(text).toContain(`${MEDIUM}/config.yaml`);
    const same = { [`${MEDIUM}/config.yaml`]: single };
    expect(expectFound(await find({ files: same, cmdline, http: serve(single) })).pinned).toBe(true);
  });

  test("refuses a pinned document that conflicts with a USB seed, and names both", async () => {
    const cmdline = `corium.config=https://h/a corium.config.sha256=${sha256Of(single)}`;
    const { text } = expectFailed(await find({ seeds: [usbSeed(named("seed"))], cmdline, http: serve(single) }));
    expect(text).toContain("corium.config=https://h/a");
    expect(text).toContain("config.yaml on /dev/sdb1 (CORIUM)");
    expect(expectFound(await find({ seeds: [usbSeed(single)], cmdline, http: serve(single) })).pinned).toBe(true);
  });

  test.each([
    "corium.config=node.yaml",
    "corium.config=ftp://h/a",
    "corium.config.sha256=abc",
    `corium.config.sha256=${"0".repeat(64)}`,
  ])("%s is refused", async (cmdline) => {
    expect(expectFailed(await find({ files: { [IMAGE_CONFIG]: single }, cmdline })).retryable).toBe(false);
  });
});

test("keeps a byte order mark in the text and hash, so that the file does not count as edited", async () => {
  const text = `\ufeff#cloud-config\ncorium: {role: single}\n`;
  expect(expectFound(await find({ files: { [NODE_CONFIG]: text } }))).toMatchObject({ text, sha256: sha256Of(text) });
  expect(await find({ files: { [NODE_CONFIG]: "\ufeff#cloud-config\nusers: []\n" } })).toMatchObject({ kind: "none" });
});
