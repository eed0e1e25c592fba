// needs: curl
/** Tests downloads with the real curl against a server on loopback. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sha256Of } from "../../lib/core/sha256.ts";
import { downloadVerifiedFile } from "./download.ts";

setDefaultTimeout(120_000);

const CONTENT = "0123456789".repeat(100);
const directory = mkdtempSync(join(tmpdir(), "corium-download-"));

/** The download blocks this process, so the server runs in another. It logs the offset of each request. */
const SERVER = `
const content = ${JSON.stringify(CONTENT)};
const server = require("node:net").createServer((socket) => socket.on("error", () => {}).once("data", async (data) => {
  const [, behavior, name] = /^GET \\/([\\w-]+)\\/([\\w-]+)/.exec(data);
  const asked = Number(/bytes=(\\d+)/.exec(data)?.[1] ?? 0);
  require("node:fs").appendFileSync(${JSON.stringify(directory)} + "/" + name + ".log", asked + " ");
  if (behavior === "missing") return socket.end("HTTP/1.1 404 Not Found\\r\\nContent-Length: 2\\r\\n\\r\\nno");
  const from = behavior === "no-ranges" ? 0 : asked;
  const body = (behavior === "altered" ? content.replaceAll("0", "x") : content).slice(from);
  const status = from === 0 ? "200 OK" : "206 Partial Content\\r\\nContent-Range: bytes " + from + "-999/1000";
  socket.write("HTTP/1.1 " + status + "\\r\\nContent-Length: " + body.length + "\\r\\n\\r\\n");
  if (behavior === "drops") return socket.end(body.slice(0, 400));
  if (behavior === "stalls") return socket.write(from === 0 ? body.slice(0, 2) : "");
  if (behavior !== "slow") return socket.end(body);
  for (const chunk of body.match(/.{50}/g)) {
    socket.write(chunk);
    await Bun.sleep(200);
  }
  socket.end();
})).listen(0, "127.0.0.1", () => console.log(String(server.address().port)));`;
const server = Bun.spawn([process.execPath, "-e", SERVER], { stdout: "pipe" });
const port = new TextDecoder().decode((await server.stdout.getReader().read()).value).trim();
afterAll(() => {
  server.kill();
  rmSync(directory, { recursive: true });
});

function prepare(name: string, existing?: string) {
  const file = join(directory, name);
  if (existing !== undefined) writeFileSync(file, existing);
  return {
    file,
    download: (behavior: string, stallSeconds?: number): string => {
      const url = `http://127.0.0.1:${port}/${behavior}/${name}`;
      downloadVerifiedFile({ url, file, sha256: sha256Of(CONTENT), stallSeconds });
      return readFileSync(file, "utf8");
    },
    offsets: (): string => (existsSync(`${file}.log`) ? readFileSync(`${file}.log`, "utf8").trim() : ""),
  };
}

describe.skipIf(Bun.which("curl") === null)("a download [needs curl]", () => {
  test("may take longer than the stall timeout while data keeps arriving", () => {
    expect(prepare("slow").download("slow", 2)).toBe(CONTENT);
  });

  test("resumes after each dropped connection", () => {
    const { download, offsets } = prepare("drops");
    expect([download("drops"), offsets()]).toEqual([CONTENT, "0 400 800"]);
  });

  test("gives up on a stalled server, and the next download resumes", () => {
    const { download, offsets } = prepare("stalls");
    expect(() => download("stalls", 1)).toThrow("the server sent nothing for 1 s; the first 2 bytes are kept");
    expect([download("good"), offsets()]).toEqual([CONTENT, expect.stringMatching(/^0 .* 2$/)]);
  });

  test.each([
    ["starts again if the server cannot resume", "no-ranges", CONTENT.slice(0, 300), "300 0"],
    ["starts again if the part from an earlier run is damaged", "good", "damaged", "7 0"],
    ["makes no request if the file is complete", "missing", CONTENT, ""],
  ])("%s", (_, behavior, existing, expected) => {
    const { download, offsets } = prepare(`earlier-${behavior}`, existing);
    expect([download(behavior), offsets()]).toEqual([CONTENT, expected]);
  });

  test("reports a wrong checksum as such, and deletes the file", () => {
    const { download, file } = prepare("altered");
    expect(() => download("altered")).toThrow(/^checksum mismatch for http.*: expected SHA-256 \w{64}, got \w{64}/);
    expect(existsSync(file)).toBe(false);
  });

  test("reports an HTTP error without retrying", () => {
    const { download, offsets } = prepare("missing");
    expect(() => download("missing")).toThrow(/^failed to download http.*404/);
    expect(offsets()).toBe("0");
  });
});
