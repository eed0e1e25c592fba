/** Runs SeaweedFS, a real S3 server, on loopback and without telemetry. */
import { AwsClient } from "aws4fetch";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { CertificateAndKey } from "../../lib/pki/model.ts";
import { findFreePort } from "../../sandbox/qemu/vm.ts";
import { until } from "../../sandbox/until.ts";
import { seaweedFsProgram } from "../runner/needs.ts";
import { TEST_S3_CREDENTIALS } from "../support/s3-server.ts";

/** The server accepts virtual-hosted requests under this domain. Only a test's proxy routes it, so no DNS is needed. */
export const VIRTUAL_HOST_DOMAIN = "s3.test";

export interface SeaweedFs {
  readonly httpPort: number;
  readonly httpsPort: number;
  /** Sends a signed request without Corium's client. Throws unless it succeeds. */
  readonly request: (path: string, init?: RequestInit) => Promise<Response>;
  readonly stop: () => Promise<void>;
}

const PORT_FLAGS = [
  "s3.port",
  "s3.port.https",
  "s3.port.grpc",
  ...["master", "volume", "filer"].flatMap((part) => [`${part}.port`, `${part}.port.grpc`]),
];

export async function startSeaweedFs(keys: CertificateAndKey): Promise<SeaweedFs> {
  const directory = mkdtempSync(join(tmpdir(), "corium-s3-"));
  const { id: accessKey, secret: secretKey } = TEST_S3_CREDENTIALS;
  const identities = [{ name: "test", credentials: [{ accessKey, secretKey }], actions: ["Admin", "Read", "Write"] }];
  const files = { "s3.json": JSON.stringify({ identities }), "s3.crt": keys.certificate, "s3.key": keys.privateKey };
  for (const [name, content] of Object.entries(files)) writeFileSync(join(directory, name), content);
  const freePorts = new Set<number>();
  while (freePorts.size < PORT_FLAGS.length) freePorts.add(await findFreePort());
  const ports = [...freePorts];
  const [httpPort = 0, httpsPort = 0] = ports;
  const log = join(directory, "log");
  const flags = [
    "-ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -dir=. -volume.max=100 -volume.minFreeSpace=1MiB",
    `-s3 -s3.config=s3.json -s3.cert.file=s3.crt -s3.key.file=s3.key -s3.domainName=${VIRTUAL_HOST_DOMAIN}`,
    "-s3.port.iceberg=0 -s3.localSocket=s3.sock -filer.localSocket=filer.sock",
    ...PORT_FLAGS.map((flag, index) => `-${flag}=${ports[index]}`),
  ].flatMap((line) => line.split(" "));
  const server = Bun.spawn([seaweedFsProgram, "server", ...flags], {
    cwd: directory,
    env: { HOME: directory, TMPDIR: directory },
    stdout: "ignore",
    stderr: Bun.file(log),
  });
  async function stop(): Promise<void> {
    server.kill("SIGKILL");
    await server.exited;
    rmSync(directory, { recursive: true });
    // SeaweedFS puts a socket for each gRPC port in /tmp, whatever TMPDIR says.
    for (const [index, flag] of PORT_FLAGS.entries())
      rmSync(`/tmp/seaweedfs-${flag.replace(".port.", "-")}-${ports[index]}.sock`, { force: true });
  }
  const client = new AwsClient({ accessKeyId: accessKey, secretAccessKey: secretKey, service: "s3", retries: 0 });
  async function request(path: string, init?: RequestInit): Promise<Response> {
    const response = await client.fetch(`http://127.0.0.1:${httpPort}${path}`, init);
    if (!response.ok) throw new Error(`${path}: HTTP ${response.status}: ${await response.text()}`);
    return response;
  }
  try {
    await until("SeaweedFS to start", () => request("/").catch(() => undefined), { limitMs: 90_000 });
  } catch (thrown) {
    const output = readFileSync(log, "utf8").slice(-2000);
    await stop();
    throw new Error(`SeaweedFS failed to start:\n${output}`, { cause: thrown });
  }
  return { httpPort, httpsPort, request, stop };
}
