/**
 * Tests `cctl support` with the real client, transport, API and database on an in-memory machine. The archive is
 * unpacked with tar.
 */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fillK0sSecrets } from "../../k0s/fill.ts";
import { Secret } from "../../lib/core/secret.ts";
import { fillPasswordPlaceholders } from "../../render/outbound/passwords.ts";
import { appError } from "../../lib/core/app-error.ts";
import { buildSupportArchive } from "../../supervisor/support/archive.ts";
import { TEST_CONTROLLER_JOIN_TOKEN, findLeakedSecretFragment } from "../fuzz/secrets.ts";
import { fakeApi, operatorCaller } from "../support/fake-api.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { fakeJournal } from "../support/fake-journal.ts";
import { type CctlResult, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

let node: StoryNode;
let operator: FakeHost;
let code: string;
const cctl = (...argv: string[]): Promise<CctlResult> => runCctl(operator, ["--yes", ...argv]);

beforeEach(async () => {
  node = await startStoryNode();
  operator = fakeHost({ nowMs: Date.now() });
  code = node.code();
  await cctl("pki", "init");
  operator.put("/node.yaml", "role: single\nnode: {name: n1}\n");
  await cctl("enroll", node.address, "--code", code, "--fingerprint", node.fingerprint, "--config", "/node.yaml");
});
afterEach(() => node.close());

function unpacked(archive: Uint8Array | undefined): Readonly<Record<string, string>> {
  const directory = mkdtempSync(join(tmpdir(), "corium-support-"));
  try {
    const stdin = Bun.zstdDecompressSync(archive ?? new Uint8Array());
    expect(Bun.spawnSync(["tar", "-x", "--strip-components=1", "-C", directory], { stdin }).exitCode).toBe(0);
    const paths = readdirSync(directory, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name));
    return Object.fromEntries(paths.map((path) => [path.slice(directory.length + 1), readFileSync(path, "utf8")]));
  } finally {
    rmSync(directory, { recursive: true });
  }
}

async function support(): Promise<Readonly<Record<string, string>>> {
  expect(await cctl("support", "n1", "--file", "/s.tar.zst", "--force")).toMatchObject({
    status: 0,
    out: "/s.tar.zst\n",
  });
  return unpacked(operator.node("/s.tar.zst")?.content);
}

/** Derives a distinct marker from each name, using letter sequences that occur in no real word. */
const planted = (name: string, length = 14): string =>
  Array.from(new Bun.CryptoHasher("sha512").update(name).digest(), (byte) => "QXZJ7395"[byte % 8])
    .join("")
    .slice(0, length);
const key = (name: string): string => `${planted(name, 42)}Q=`;
const base64 = (text: string): string => Buffer.from(text).toString("base64");

const SECRETS = {
  token: TEST_CONTROLLER_JOIN_TOKEN,
  bearer: "zzqq77xxjj995533",
  vrrp: planted("vrrp", 8),
  wireguard: key("wireguard"),
  preshared: key("preshared"),
  generated: key("generated"),
  proxy: `${planted("proxy")}@/ &+`,
  registry: `${planted("registry")}"\\<`,
  fetched: planted("from a URL"),
  query: planted("query"),
  bearerFile: planted("authFile"),
  passphrase: `${planted("luks")} é ${planted("luks 2")}`,
  keyFile: planted("key file"),
  s3: planted("s3"),
  value: planted("value"),
  unnamedValue: planted("unnamed value"),
  patch: planted("patch"),
  stringData: `${planted("line 1")}\n${planted("line 2")}`,
  data: planted("data"),
  earlier: planted("earlier"),
  cmdlinePassword: planted("cmdline password"),
  cmdlinePath: planted("cmdline path"),
  cmdlineToken: planted("cmdline token"),
};
/**
 * These secrets are not planted in the journal, because they are too short, or from too ordinary a field, to be
 * recognized there.
 */
const ONLY_IN_PLACE = {
  shortValue: planted("short", 6),
  shortPatch: planted("short patch", 6),
  comment: planted("comment"),
  configMap: planted("map"),
};

const manifest = (object: object) =>
  JSON.stringify({ apiVersion: "v1", metadata: { name: "a", namespace: "b" }, ...object });
const DOCUMENT = `# ${ONLY_IN_PLACE.comment}\n${Bun.YAML.stringify(
  {
    role: "controller",
    node: { name: "n1" },
    cluster: { endpoint: "192.0.2.10" },
    join: { token: SECRETS.token },
    ha: {
      enabled: true,
      virtualIP: "192.0.2.10/24",
      interface: "eth0",
      virtualRouterID: 7,
      authPassFrom: { file: "/etc/corium/secrets/vrrp" },
    },
    wireguard: [
      {
        name: "wg0",
        address: "10.9.0.1/24",
        listenPort: 51820,
        privateKey: SECRETS.wireguard,
        peers: [
          {
            publicKey: "oaz/T6GntS+g8BFaovEUO64kxo89I2d5WO77wRV9RH4=",
            allowedIPs: ["10.9.0.2/32"],
            presharedKeyFrom: { file: "/srv/keys/psk" },
          },
        ],
      },
    ],
    proxy: { https: "http://proxy.example.net:3128", user: "plant", password: SECRETS.proxy },
    registries: [
      { host: "a.example.net", user: "robot", password: SECRETS.registry },
      {
        host: "b.example.net",
        user: "robot",
        passwordFrom: { url: `https://vault.example.net/b?v=${SECRETS.query}`, authFile: "/srv/keys/auth" },
      },
    ],
    luks: [
      {
        name: "vault",
        device: { serial: "A" },
        unlock: "passphrase",
        passphrase: SECRETS.passphrase,
        mountPoint: "/srv/vault",
      },
    ],
    backup: {
      enabled: true,
      recipients: ["age1qkh42vlm0hd64flr2zx0qn4eryykaa9dumztg7cmyqlh6jw6n5cqykd49a"],
      s3: { endpoint: "https://s3.example.net", bucket: "backups", accessKeyId: "id", secretAccessKey: SECRETS.s3 },
    },
    addons: [
      {
        name: "db",
        chart: "site/db",
        version: "1.0.0",
        namespace: "db",
        repository: { name: "site", url: "https://charts.example.net" },
        values: {
          password: SECRETS.value,
          env: [{ name: "DSN", value: SECRETS.unnamedValue }],
          pin: ONLY_IN_PLACE.shortValue,
        },
      },
    ],
    k0s: {
      patch: { spec: { api: { extraArgs: { "oidc-client-id": SECRETS.patch, pin: ONLY_IN_PLACE.shortPatch } } } },
    },
    manifests: [
      {
        name: "site",
        files: [
          {
            name: "a.yaml",
            content: manifest({
              kind: "Secret",
              stringData: { a: SECRETS.stringData },
              data: { b: base64(SECRETS.data) },
            }),
          },
          { name: "b.yaml", content: manifest({ kind: "ConfigMap", data: { a: ONLY_IN_PLACE.configMap } }) },
        ],
      },
    ],
  },
  null,
  2,
)}\n`;

const encodingsOf = (secret: string): readonly string[] => [
  ...secret.split("\n"),
  JSON.stringify(JSON.stringify(secret)),
  base64(secret),
  ...["a:", "ab:", "abc:"].map((user) => base64(user + secret)),
  encodeURIComponent(secret),
  new URLSearchParams({ a: secret }).toString(),
];

/** Fills the secrets into the rendered files, as an apply does. */
function fill(machine: FakeHost, byField: Readonly<Record<string, string>>): void {
  const secrets = new Map(Object.entries(byField).map(([field, text]) => [field, new Secret(field, text)]));
  for (const path of machine.paths("/etc")) {
    for (const filler of [fillK0sSecrets, fillPasswordPlaceholders]) {
      const filled = filler({ path, mode: 0o600, content: machine.text(path) ?? "" }, secrets);
      if (!filled.ok) throw new Error(filled.error.message);
      machine.put(path, filled.value.content);
    }
  }
}

test("the archive contains none of the secrets planted all over the node", async () => {
  const { machine, state } = node;
  const earlier = `role: single\nproxy: {https: "http://p:1", user: a, password: ${SECRETS.earlier}}\n`;
  state.documents.add({ text: earlier, atMs: 1, requester: { kind: "local" }, origin: "api" });
  node.bootstrap(DOCUMENT);
  fill(machine, {
    "join.token": SECRETS.token,
    "ha.authPassFrom": SECRETS.vrrp,
    "proxy.password": SECRETS.proxy,
    "registries[a.example.net].password": SECRETS.registry,
    "registries[b.example.net].passwordFrom": SECRETS.fetched,
  });
  const { cmdlinePassword, cmdlinePath, cmdlineToken } = SECRETS;
  const files = {
    "/etc/corium/secrets/vrrp": `${SECRETS.vrrp}\n`,
    "/srv/keys/psk": `${SECRETS.preshared}\r\n`,
    "/srv/keys/auth": SECRETS.bearerFile,
    "/etc/systemd/network/corium-keys/wg1.key": SECRETS.generated,
    "/var/lib/corium/luks/other.key": SECRETS.keyFile,
    "/run/corium/enrolment.json": JSON.stringify({ code }),
    "/proc/cmdline": `ro corium.config=https://a:${cmdlinePassword}@example.net/${cmdlinePath} site.token=${cmdlineToken}\n`,
    "/proc/mdstat": "Personalities : [raid1]\n",
  };
  for (const [path, text] of Object.entries(files)) machine.put(path, text);

  const secrets = [...Object.values({ ...SECRETS, cmdlinePath: `/${cmdlinePath}` }), code, code.replace("-", "")];
  const messages = secrets.flatMap(encodingsOf).map((form) => `saw ${form} here`);
  const journal = fakeJournal();
  for (const boot of [0, 1]) {
    if (boot === 1) journal.reboot();
    for (const unit of ["kernel", "k0scontroller.service", "corium-apid.service"]) {
      journal.write(
        ...[...messages, files["/proc/cmdline"], `${unit} of boot ${boot}`].map((message) => ({ unit, message })),
      );
    }
  }
  machine.put("/var/log/kernel-panic.log", messages.join("\n"));
  machine.programs.set("journalctl", journal.journalctl);
  machine.programs.set("lsblk", () => "NAME\nvda\n");
  machine.programs.set("wg", () => ({ stdout: "interface: wg0\n", stderr: messages.join("\n"), exitCode: 1 }));
  const [atMs, requester] = [machine.clock.nowMs(), { kind: "local" } as const];
  for (const message of messages) state.events.add({ atMs, kind: "addon", severity: "error", message });
  const started = state.operations.begin({ kind: "apply", requester, version: "1", atMs });
  if (started.ok) state.operations.end(started.value.id, { phase: "failed", failureReason: messages.join("\n") }, atMs);

  const archive = await support();
  const allSecrets = [...secrets, ...Object.values(ONLY_IN_PLACE)];
  // Search for the middle of each base64 encoding, because its edges depend on the neighboring bytes.
  const encoded = secrets.flatMap((secret) => ["", "a", "ab"].map((before) => base64(before + secret).slice(4, -4)));
  const leaksIn = (text: string) =>
    [
      findLeakedSecretFragment(text, allSecrets),
      ...encoded.filter((form) => form.length > 3 && text.includes(form)),
    ].filter(Boolean);
  expect(Object.entries(archive).flatMap(([name, text]) => leaksIn(text).map((leak) => `${name}: ${leak}`))).toEqual(
    [],
  );

  // Verify that the search does find the secrets in their source files, and that those files are in the archive.
  for (const path of [
    "/etc/k0s/k0s.yaml",
    "/etc/corium/outbound/proxy.env",
    "/etc/k0s/registries/b.example.net/hosts.toml",
  ]) {
    expect([path, leaksIn(machine.text(path) ?? "").length > 0, `files${path}` in archive]).toEqual([path, true, true]);
  }
  for (const name of [
    "events.json",
    "operations.json",
    "machine/wg.txt",
    "journal/k0s.log",
    "journal/corium.log",
    "journal/boot.log",
    "journal/kernel-panic.log",
  ]) {
    expect([name, archive[name]?.includes("saw <secret> here")]).toEqual([name, true]);
  }
  expect(archive["journal/kernel-previous.log"]).toEndWith("kernel info kernel of boot 0\n");
  expect(archive["files/etc/k0s/k0s.yaml"]).toContain("chartname: site/db");
  expect(archive["document.yaml"]).toContain("virtualIP: 192.0.2.10/24");
  expect(archive["status.json"]).toContain('"hostname": "n1"');
  expect(archive["audit.json"]).toContain("GET /v1/support");
  expect(archive).toMatchObject({ "machine/mdstat.txt": files["/proc/mdstat"], "machine/lsblk.txt": "NAME\nvda\n" });

  // `cctl logs` redacts every value that the document marks as a secret, but not values that only might be one.
  const logs = (await cctl("logs", "n1", "--boot", "--raw", "--since", "9999d")).out;
  const notRedactedInLogs = [SECRETS.unnamedValue, SECRETS.patch, `/${cmdlinePath}`];
  expect(secrets.filter((secret) => findLeakedSecretFragment(logs, [secret]) !== undefined)).toEqual(notRedactedInLogs);
});

test("the archive has mode 0600, and an existing file is replaced only with --force", async () => {
  const result = await cctl("support", "n1");
  expect(result.out).toMatch(/^support-n1-\d{8}T\d{6}Z\.tar\.zst\n$/);
  operator.put("/s.tar.zst", "mine", { mode: 0o644 });
  expect(await cctl("support", "n1", "-f", "/s.tar.zst")).toMatchObject({
    status: 1,
    err: expect.stringContaining("--force"),
  });
  expect(operator.text("/s.tar.zst")).toBe("mine");
  await support();
  expect(operator.node("/s.tar.zst")?.mode).toBe(0o600);
});

test("an unhealthy node returns what it can, and lists what is missing", async () => {
  Object.assign(node.services, {
    stateProblem: appError("state-corrupt", "the database is damaged"),
    status: { ...node.services.status, node: () => Promise.reject(new Error("no status")) },
  });
  node.machine.programs.set("journalctl", () => ({ exitCode: 1, stderr: "Input/output error" }));
  node.machine.programs.set("lsblk", () => ({ stdout: "NAME\nvd", exitCode: null, timedOut: true }));
  const archive = await support();
  for (const line of [
    "status.json: missing: no status",
    "events.json: missing: the database is damaged",
    "journal/k0s.log: failed to read the journal: Input/output error",
    "machine/lsblk.txt: timed out after 10 s",
    "machine/wg.txt: missing: failed to run wg: not-found",
  ]) {
    expect(archive["CONTENTS.txt"]).toContain(line);
  }
  expect(archive).toMatchObject({
    "machine/lsblk.txt": "NAME\n",
    "document.yaml": expect.stringContaining("role: single"),
  });
});

test("a hanging or oversized part is skipped alone, and only admins can create an archive, one at a time", async () => {
  const parts = [
    { name: "hangs", read: () => new Promise<never>(() => undefined) },
    { name: "large", read: () => ({ text: "x ".repeat(100) }) },
    { name: "good", read: () => ({ text: "good" }) },
  ];
  const archive = unpacked(
    await buildSupportArchive(node.services, parts, { partMs: 50, wholeMs: 1_000, wholeBytes: 100 }),
  );
  expect(archive).toEqual({
    good: "good",
    "CONTENTS.txt": expect.stringContaining(
      "  hangs: missing: timed out after 1 s\n  large: missing: the part is 200 B, larger than the limit of 100 B\n",
    ),
  });
  const { call } = await fakeApi();
  const responses = await Promise.all(
    [operatorCaller("admin"), operatorCaller("admin"), operatorCaller("operator")].map((as) =>
      call("GET", "/v1/support", { as }),
    ),
  );
  expect(responses.map(({ status }) => status)).toEqual([200, 409, 403]);
});
