/** Which k0s gets into an image, and which into the machine of `./dev up`. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { getK0s } from "../../iso/build/k0s.ts";
import { keyOf } from "../../iso/build/run.ts";
import { k0sLock } from "../../k0s/lock.ts";
import { closingWords } from "./closing.ts";
import { chooseK0s, REAL_MEMORY_MIB, type Choosing } from "./k0s.ts";

setDefaultTimeout(120_000);

const folder = mkdtempSync(join(tmpdir(), "k0s-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** A program that says it is this version. */
function program(name: string, version: string): string {
  const path = join(folder, name);
  writeFileSync(path, `#!/bin/sh\necho '${version}'\n`);
  chmodSync(path, 0o755);
  return path;
}
const real = program("k0s", "v1.36.3+k0s.2");
const places = { repository: folder, cache: join(folder, "cache"), work: join(folder, "work") };

describe("an image", () => {
  test("a k0s that the lock does not know gets into none, unless it is said to be for development", () => {
    expect(() => getK0s({ ...places, source: real })).toThrow(/wanted SHA-256 \w{64}, got \w{64}\n.*--unlocked-k0s/);
    const taken = getK0s({ ...places, source: real, takesUnlocked: true });
    expect(taken.name).toBe("unlocked");
    expect(readFileSync(join(taken.tree, "usr/bin/k0s"), "utf8")).toBe(readFileSync(real, "utf8"));
  });

  test("a release with another hash than the lock's is refused", () => {
    const version = k0sLock.default;
    mkdirSync(join(folder, "releases", version), { recursive: true });
    writeFileSync(join(folder, "releases", version, `k0s-${version}-amd64`), "something else");
    const releases = `file://${join(folder, "releases")}`;
    expect(() => getK0s({ ...places, source: "download", releases })).toThrow(/is not k0s .*wanted SHA-256/);
  });
});

describe("./dev up", () => {
  const choose = (choosing: Partial<Choosing>): object => {
    const told: string[] = [];
    const nowhere = `file://${join(folder, "nowhere")}`;
    const given = { given: undefined, memoryMiB: REAL_MEMORY_MIB, releases: nowhere, cache: join(folder, "up") };
    const chosen = chooseK0s({ ...given, ...choosing }, (text) => void told.push(text));
    return { ...chosen, source: chosen.argv.join(" "), told: told.join("\n") };
  };

  test("a real k0s was said to be the stand-in, and the stand-in nothing", () => {
    const given = choose({ given: real });
    expect(given).toMatchObject({ source: `--k0s ${real} --unlocked-k0s`, program: real, told: "" });
    expect(given).toMatchObject({ name: `k0s v1.36.3+k0s.2 from ${real}` });
    expect(choose({ given: "sim" })).toMatchObject({ source: "--k0s sim", told: "" });
    expect(choose({ given: "sim" })).toMatchObject({ name: expect.stringContaining("it is not Kubernetes") });
  });

  test("the closing words called every k0s the stand-in; they tell what runs, and the nodes of a real cluster", () => {
    const paths = { store: "S", cctl: "C", document: "D", kubectl: "k0s kubectl --kubeconfig K" };
    const words = (given: string, nodes?: string): string => {
      const k0s = chooseK0s({ given, memoryMiB: REAL_MEMORY_MIB }, () => undefined);
      return closingWords({ machine: { apiPort: 1, pid: 2, k0s }, status: "node1 in-service\n", nodes, paths });
    };
    const kubernetes = words(real, "NAME    STATUS\nnode1   Ready\n");
    expect(kubernetes).toContain("$ kubectl get nodes\nNAME    STATUS\nnode1   Ready\n");
    expect(kubernetes).toContain(`This machine runs k0s v1.36.3+k0s.2 from ${real}.`);
    expect(kubernetes).toContain("k0s kubectl --kubeconfig K get pods -A\n");
    expect(kubernetes).not.toMatch(/stand-in/i);
    expect(words("sim")).toContain("This machine runs a STAND-IN for k0s");
    expect(words("sim")).not.toContain("kubectl");
  });

  test("where the release can't be had the stand-in takes its place, and that is told", () => {
    const chosen = choose({});
    expect(chosen).toMatchObject({ source: "--k0s sim", told: expect.stringContaining("can't be downloaded here") });
    expect(chosen).not.toHaveProperty("program");
  });

  test("a download with the wrong checksum was told as one that took too long", () => {
    const version = k0sLock.default;
    mkdirSync(join(folder, "altered", version), { recursive: true });
    writeFileSync(join(folder, "altered", version, `k0s-${version}-amd64`), "something else");
    const chosen = choose({ releases: `file://${join(folder, "altered")}` });
    expect(chosen).toMatchObject({ source: "--k0s sim", told: expect.stringContaining("wanted SHA-256") });
  });

  test("a server that never answers is given up", async () => {
    const script = `const s = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } }); console.log(s.port);`;
    const server = Bun.spawn([process.execPath, "-e", script], { stdout: "pipe" });
    try {
      const { value } = await server.stdout.getReader().read();
      const releases = `http://127.0.0.1:${new TextDecoder().decode(value).trim()}`;
      expect(choose({ releases, limitSeconds: 1 })).toMatchObject({ source: "--k0s sim" });
    } finally {
      server.kill();
    }
  });

  test("a release that is here already is taken", () => {
    const hash = k0sLock.versions[k0sLock.default]?.["amd64"];
    const tree = join(folder, "up", `k0s-${keyOf({ version: k0sLock.default, hash })}`);
    mkdirSync(tree, { recursive: true });
    expect(choose({})).toMatchObject({ source: "--k0s download", program: join(tree, "usr/bin/k0s"), told: "" });
  });

  test("a host with too little memory is told so before anything is built", () => {
    expect(choose({ memoryMiB: 4000 })).toMatchObject({ source: "--k0s sim", told: expect.stringContaining("4000") });
    expect(() => choose({ memoryMiB: 4000, given: real })).toThrow(/4000 are free here; --k0s sim/);
  });

  test("what is no k0s is refused by name", () => {
    expect(() => choose({ given: join(folder, "absent") })).toThrow(/absent: no such file/);
    expect(() => choose({ given: program("other", "hello") })).toThrow(/other is no k0s for this machine/);
    expect(() => choose({ given: program("sim-k0s", "v1.36.4+k0s.1-sim") })).toThrow(/stand-in.*--k0s sim/);
  });
});
