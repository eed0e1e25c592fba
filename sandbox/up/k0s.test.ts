/** Tests which k0s is put into an image, and which one `./dev up` chooses. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { listK0sArtifactImages, prepareK0sArtifact } from "../../iso/build/k0s.ts";
import { computeCacheKey } from "../../iso/build/run.ts";
import { k0sVersionLock } from "../../k0s/lock.ts";
import { formatDevUpSummary } from "./summary.ts";
import { chooseK0s, REAL_K0S_MEMORY_MIB, type DevK0sBinaryOptions } from "./k0s.ts";
import { testNeeding } from "../../test/runner/needs.ts";

setDefaultTimeout(120_000);

const directory = mkdtempSync(join(tmpdir(), "k0s-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Writes a script that prints this version. */
function writeFakeK0s(name: string, version: string): string {
  const path = join(directory, name);
  writeFileSync(path, `#!/bin/sh\necho '${version}'\n`);
  chmodSync(path, 0o755);
  return path;
}
const realK0s = writeFakeK0s("k0s", "v1.36.3+k0s.2");
const buildPaths = {
  architecture: "amd64" as const,
  repository: directory,
  cache: join(directory, "cache"),
  work: join(directory, "work"),
};

describe("an image", () => {
  test("refuses a k0s that is not in the lock file, unless --unlocked-k0s is given", () => {
    expect(() => prepareK0sArtifact({ ...buildPaths, source: realK0s })).toThrow(
      /expected SHA-256 \w{64}, got \w{64}\n.*--unlocked-k0s/,
    );
    const taken = prepareK0sArtifact({ ...buildPaths, source: realK0s, takesUnlocked: true });
    expect(taken.name).toBe("unlocked");
    expect(readFileSync(join(taken.tree, "usr/bin/k0s"), "utf8")).toBe(readFileSync(realK0s, "utf8"));
  });

  test("refuses a k0s of another architecture", () => {
    const source = join(directory, "k0s-arm64");
    writeFileSync(source, Buffer.concat([Buffer.from("\x7fELF".padEnd(18, "\0")), Buffer.from([183, 0])]));
    expect(() => prepareK0sArtifact({ ...buildPaths, source, takesUnlocked: true })).toThrow(
      "this file is for arm64, but the image is for amd64",
    );
  });

  testNeeding(["curl"], "refuses a release whose hash differs from the lock file", () => {
    const version = k0sVersionLock.default;
    mkdirSync(join(directory, "releases", version), { recursive: true });
    writeFileSync(join(directory, "releases", version, `k0s-${version}-amd64`), "something else");
    const releases = `file://${join(directory, "releases")}`;
    expect(() => prepareK0sArtifact({ ...buildPaths, source: "download", releases })).toThrow(
      /^k0s \S+: checksum mismatch for .*expected SHA-256/,
    );
  });
});

describe("./dev up", () => {
  const choose = (overrides: Partial<DevK0sBinaryOptions>): object => {
    const told: string[] = [];
    const missingUrl = `file://${join(directory, "nowhere")}`;
    const given = {
      given: undefined,
      memoryMiB: REAL_K0S_MEMORY_MIB,
      releases: missingUrl,
      cache: join(directory, "up"),
    };
    const chosen = chooseK0s({ ...given, ...overrides }, (text) => void told.push(text));
    return { ...chosen, source: chosen.argv.join(" "), told: told.join("\n") };
  };

  test("describes a real k0s as real, and the simulator as not Kubernetes", () => {
    const given = choose({ given: realK0s });
    expect(given).toMatchObject({ source: `--k0s ${realK0s} --unlocked-k0s`, program: realK0s, told: "" });
    expect(given).toMatchObject({ name: `k0s v1.36.3+k0s.2 from ${realK0s}` });
    expect(choose({ given: "sim" })).toMatchObject({ source: "--k0s sim", told: "" });
    expect(choose({ given: "sim" })).toMatchObject({ name: expect.stringContaining("which is not Kubernetes") });
  });

  test("names the running k0s in the summary, and lists nodes only for a real cluster", () => {
    const paths = { store: "S", cctl: "C", document: "D", kubectl: "k0s kubectl --kubeconfig K" };
    const formatSummary = (given: string, nodes?: string): string => {
      const k0s = chooseK0s({ given, memoryMiB: REAL_K0S_MEMORY_MIB }, () => undefined);
      return formatDevUpSummary({ machine: { apiPort: 1, pid: 2, k0s }, status: "node1 in-service\n", nodes, paths });
    };
    const kubernetes = formatSummary(realK0s, "NAME    STATUS\nnode1   Ready\n");
    expect(kubernetes).toContain("$ kubectl get nodes\nNAME    STATUS\nnode1   Ready\n");
    expect(kubernetes).toContain(`This machine runs k0s v1.36.3+k0s.2 from ${realK0s}.`);
    expect(kubernetes).toContain("k0s kubectl --kubeconfig K get pods -A\n");
    expect(kubernetes).not.toMatch(/simulator/i);
    expect(formatSummary("sim")).toContain("This machine runs a k0s SIMULATOR");
    expect(formatSummary("sim")).toContain("./dev up --container");
    expect(formatSummary("sim")).not.toContain("kubectl");
  });

  testNeeding(["curl"], "falls back to the simulator with a notice if the release cannot be downloaded", () => {
    const chosen = choose({});
    expect(chosen).toMatchObject({ source: "--k0s sim", told: expect.stringMatching(/^k0s \S+: failed to download /) });
    expect(chosen).not.toHaveProperty("program");
  });

  testNeeding(["curl"], "does not fall back to the simulator if the release was asked for", () => {
    expect(() => choose({ given: "download" })).toThrow("failed to download");
  });

  testNeeding(["curl"], "reports a download with the wrong checksum as a checksum error", () => {
    const version = k0sVersionLock.default;
    mkdirSync(join(directory, "altered", version), { recursive: true });
    writeFileSync(join(directory, "altered", version, `k0s-${version}-amd64`), "something else");
    const chosen = choose({ releases: `file://${join(directory, "altered")}` });
    expect(chosen).toMatchObject({
      source: "--k0s sim",
      told: expect.stringMatching(/^k0s \S+: checksum mismatch .*expected SHA-256/),
    });
  });

  testNeeding(["curl"], "gives up on a server that never responds", async () => {
    const script = `const s = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } }); console.log(s.port);`;
    const server = Bun.spawn([process.execPath, "-e", script], { stdout: "pipe" });
    try {
      const { value } = await server.stdout.getReader().read();
      const releases = `http://127.0.0.1:${new TextDecoder().decode(value).trim()}`;
      expect(choose({ releases, stallSeconds: 1 })).toMatchObject({ source: "--k0s sim" });
    } finally {
      server.kill();
    }
  });

  test("uses a release that is already cached", () => {
    const hash = k0sVersionLock.versions[k0sVersionLock.default]?.["amd64"];
    const tree = join(directory, "up", `k0s-${computeCacheKey({ version: k0sVersionLock.default, hash })}`);
    mkdirSync(tree, { recursive: true });
    expect(choose({})).toMatchObject({ source: "--k0s download", program: join(tree, "usr/bin/k0s"), told: "" });
  });

  test("without KVM, takes the simulator and names the way to real Kubernetes, but runs a given k0s with a warning", () => {
    const told = expect.stringMatching(/two minutes .* without KVM[^]*up --container/);
    expect(choose({ isEmulated: true })).toMatchObject({ source: "--k0s sim", told });
    expect(choose({ isEmulated: true, given: realK0s })).toMatchObject({ program: realK0s, told });
  });

  test("reports too little host memory before building anything", () => {
    expect(choose({ memoryMiB: 4000 })).toMatchObject({ source: "--k0s sim", told: expect.stringContaining("4000") });
    expect(() => choose({ memoryMiB: 4000, given: realK0s })).toThrow(
      /only 4000 MiB are free on this host; pass --k0s sim/,
    );
  });

  test("refuses a file that is not a real k0s, and names it", () => {
    expect(() => choose({ given: join(directory, "absent") })).toThrow(/absent: no such file/);
    expect(() => choose({ given: writeFakeK0s("other", "hello") })).toThrow(
      /other is not a k0s binary for this machine/,
    );
    expect(() => choose({ given: writeFakeK0s("sim-k0s", "v1.36.4+k0s.1-sim") })).toThrow(
      /is the k0s simulator.*--k0s sim/,
    );
  });
});

test("the build takes the list of images from k0s, and fails if k0s prints something else", () => {
  const listImages = (output: string) =>
    listK0sArtifactImages(
      prepareK0sArtifact({ ...buildPaths, source: writeFakeK0s("list", output), takesUnlocked: true }),
    );
  expect(listImages("quay.io/a:1\nquay.io/b:2")).toEqual(["quay.io/a:1", "quay.io/b:2"]);
  for (const output of ["", "Usage: k0s airgap"]) expect(() => listImages(output)).toThrow("one image per line");
});
