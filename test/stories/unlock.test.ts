/** Tests `cctl luks unlock-system`, `cctl luks recovery-system` and the locked API, with the real client, transport and servers. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { deriveAgeRecipients, generateAgeIdentity } from "../../lib/archive/age.ts";
import { type NodeHttpRequest, openNodeConnection } from "../../lib/client/connection.ts";
import { Secret } from "../../lib/core/secret.ts";
import { realRandom } from "../../lib/host/random.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import { createNodeCertificate, createOperatorCa, issueClientCertificate } from "../../lib/pki/issue.ts";
import type { CertificateAndKey } from "../../lib/pki/model.ts";
import { signUnlockIdentity } from "../../lib/pki/unlock-identity.ts";
import { generateRecoveryKey } from "../../luks/system/recovery-key.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type CctlResult, type CctlRunOptions, runCctl } from "../support/run-cctl.ts";
import { type EncryptedNode, startEncryptedNode } from "./encrypted-node.ts";
import { createTranscript } from "./transcript.ts";

setDefaultTimeout(120_000);

const STORE = "/home/ann/.corium";
const KEYS = `${STORE}/recovery-keys/`;
const ANY_KEY = /[b-v]{8}-[b-v]{8}-[b-v]{8}/;
const OTHER_KEY = generateRecoveryKey(realRandom).reveal();

let node: EncryptedNode;
let operator: FakeHost;
let firstKey: string;

async function cctl(line: string, options?: CctlRunOptions): Promise<CctlResult> {
  const result = await runCctl(operator, line.split(" "), options);
  expect(result.all).not.toMatch(ANY_KEY);
  return result;
}

const keyPaths = (): readonly string[] => operator.paths(KEYS).filter((path) => /keys\/[^/]+\.key$/.test(path));
const storedKeys = (): readonly (string | undefined)[] => keyPaths().map((path) => operator.text(path));
const loseStoredKeys = (): void => keyPaths().forEach((path) => operator.drop(path));

beforeEach(async () => {
  node = await startEncryptedNode();
  operator = fakeHost({ nowMs: Date.now() });
  await cctl("pki init");
  await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name shop`);
  await cctl("luks recovery-system shop");
  [firstKey = ""] = node.validKeys();
});
afterEach(async () => {
  expect(JSON.stringify([node.journal, node.state.events.last()])).not.toMatch(ANY_KEY);
  await node.close();
});

describe("cctl luks unlock-system", () => {
  test("unlocks the node with the stored key, binds it with consent, and replaces the key", async () => {
    const story = createTranscript(operator, node);
    await story.type("luks unlock-system shop");
    await node.lock();
    story.note("the node reboots after a firmware update");
    await story.type("status shop");
    await story.type("luks unlock-system shop");
    await story.type("luks unlock-system shop", { answers: ["n"] });
    expect(node.journal).toEqual([]);
    await story.type("luks unlock-system shop", { answers: ["y", "y"] });
    await story.type("luks recovery-system shop", { answers: ["y"] });
    story.check("unlocking");
    expect(story.raw()).not.toMatch(ANY_KEY);
    expect(node.validKeys()).not.toContain(firstKey);
    expect(storedKeys()).toEqual(node.validKeys());
    expect(operator.paths(`${KEYS}replaced/`).map((path) => operator.text(path))).toContain(firstKey);
  });

  test("--yes does not bind the node to the TPM, and --bind-tpm does", async () => {
    await node.lock();
    expect(JSON.parse((await cctl("luks unlock-system shop --yes -o json", { answers: ["y"] })).out)).toEqual({
      wasLocked: true,
      isBoundToTpm: false,
      recoveryKeyFile: keyPaths()[0],
    });
    expect((await cctl("status shop")).out).toContain("run cctl luks unlock-system shop --bind-tpm");
    await node.lock();
    expect((await cctl("luks unlock-system shop --yes --bind-tpm")).out).toContain(
      "the TPM will unlock shop at its next boot",
    );
    expect(storedKeys()).toEqual(node.validKeys());
  });

  test("a failure to bind is reported, and the node is unlocked and gets a new key anyway", async () => {
    await node.lock();
    node.hooks.beforeCommand = (line) => line.includes("--tpm2-device=auto") && "fail";
    const result = await cctl("luks unlock-system shop --yes --bind-tpm");
    expect(result).toMatchObject({ status: 1, err: expect.stringContaining("failed to bind the state partition") });
    expect([node.isLocked(), node.validKeys().includes(firstKey)]).toEqual([false, false]);
  });

  test("a wrong key changes nothing, and a mistyped one is not even sent", async () => {
    await node.lock();
    const mistyped = await cctl("luks unlock-system shop --yes --key-file -", { stdin: `a${firstKey.slice(1)}` });
    expect(mistyped.err).toContain("character 1 of group 1 of the recovery key is invalid");
    expect((await cctl(`luks unlock-system shop --yes --key-file ${firstKey}`)).err).toContain("not the key itself");
    for (const argument of [firstKey, keyPaths()[0]]) {
      const confused = await cctl(`luks unlock-system shop --yes --key ${argument}`);
      expect(confused).toMatchObject({ status: 2, err: expect.stringContaining("pass it with --key-file") });
    }
    expect(node.journal).toEqual([]);
    const wrong = await cctl("luks unlock-system shop --yes --key-file -", { stdin: OTHER_KEY });
    expect(wrong).toMatchObject({ status: 1, err: expect.stringContaining("does not unlock the state partition") });
    expect([node.isLocked(), storedKeys()]).toEqual([true, [firstKey]]);
  });

  test("without a stored key it prompts, and asks again after a mistyped or wrong key", async () => {
    await node.lock();
    loseStoredKeys();
    expect((await cctl("luks unlock-system shop --yes")).err).toContain("no recovery key was found for shop");
    const result = await cctl("luks unlock-system shop --yes", {
      answers: [firstKey.slice(1), OTHER_KEY, firstKey.toUpperCase()],
    });
    expect(result).toMatchObject({ status: 0, err: expect.stringContaining("has 63 characters instead of 64") });
    expect(storedKeys()).toEqual(node.validKeys());
  });

  test("decrypts the node's copy of the key with a recipient's age key", async () => {
    const ageKey = await generateAgeIdentity();
    const recipients = await deriveAgeRecipients(ageKey);
    node.bootstrap(
      `role: single\nbackup: { enabled: true, recipients: ${JSON.stringify(recipients.ok && recipients.value)} }\n`,
    );
    await cctl("luks recovery-system shop --yes");
    loseStoredKeys();
    await node.lock();
    operator.put(`${STORE}/backups.key`, (await generateAgeIdentity()).reveal(), { mode: 0o600 });
    expect((await cctl("luks unlock-system shop --yes")).err).toContain("the age file was not encrypted for this key");
    operator.put("/safe/age.key", ageKey.reveal());
    expect((await cctl("luks unlock-system shop --yes --key /safe/age.key")).status).toBe(0);
    expect(storedKeys()).toEqual(node.validKeys());
  });

  test("finds a renamed node at a new address, and saves that address", async () => {
    await cctl("rename shop store");
    await node.lock();
    const address = await node.addAddress();
    const result = await cctl(`luks unlock-system ${address} --yes`);
    expect(result).toMatchObject({ status: 0, err: expect.stringContaining(`store has moved from ${node.address}`) });
    expect(storedKeys()).toEqual(node.validKeys());
  });

  test("sends no key unless the pinned certificate has signed the presented one", async () => {
    const forger = await createNodeCertificate({ hostname: "shop", nowMs: Date.now(), random: realRandom });
    const forgeries: readonly (readonly [(pinned: string) => string, string])[] = [
      [(pinned) => pinned, "shop did not sign its certificate"],
      [() => forger.certificate, "is not the expected node"],
      [
        (pinned) => forger.certificate.replaceAll("CERTIFICATE", "X509 CERTIFICATE") + pinned,
        "is not the expected node",
      ],
    ];
    for (const [chooseCertificate, message] of forgeries) {
      await node.lock((api) => ({
        ...api,
        nodeCertificate: chooseCertificate(api.nodeCertificate),
        signature: signUnlockIdentity(fingerprintOfPem(api.certificate) ?? "", forger.privateKey),
      }));
      expect(await cctl("luks unlock-system shop --yes")).toMatchObject({
        status: 1,
        err: expect.stringContaining(message),
      });
    }
    expect(node.journal).toEqual([]);
  });

  test("an operator without the admin role is refused", async () => {
    await cctl("pki issue --name bob --role operator --to /bob");
    await node.lock();
    const result = await cctl("luks unlock-system shop --yes --dir /bob --key-file -", { stdin: firstKey });
    expect(result).toMatchObject({ status: 4, err: expect.stringContaining("requires the role admin") });
    expect(node.isLocked()).toBe(true);
  });

  test("after Ctrl-C, status reports the exposed key and recovery-key replaces it without a prompt", async () => {
    await node.lock();
    const ctrlC = new AbortController();
    node.hooks.onResume = () => ctrlC.abort();
    expect((await cctl("luks unlock-system shop --yes", { signal: ctrlC.signal })).err).toContain(
      "cctl luks recovery-system shop",
    );
    expect((await cctl("status shop")).out).toContain("recovery key exposed: run cctl luks recovery-system shop");
    expect((await cctl("luks recovery-system shop")).status).toBe(0);
    expect(node.validKeys()).not.toContain(firstKey);
  });
});

describe("cctl luks recovery-system", () => {
  test.each(["luksAddKey.*vda7", "luksAddKey.*vda8", "wipe-slot=password.*vda7", "wipe-slot=password.*vda8"])(
    "keeps both keys if the replacement fails at %s, and the node can still be unlocked",
    async (step) => {
      node.hooks.beforeCommand = (line) => new RegExp(step).test(line) && "fail";
      expect((await cctl("luks recovery-system shop --yes")).err).toContain("either may be valid");
      expect(storedKeys()).toHaveLength(2);
      node.hooks.beforeCommand = () => undefined;
      await node.lock();
      expect((await cctl("luks unlock-system shop --yes")).status).toBe(0);
      expect(storedKeys()).toEqual(node.validKeys());
    },
  );

  test("sends nothing without confirmation, or if the new key cannot be saved", async () => {
    expect((await cctl("luks recovery-system shop")).err).toContain("confirmation is required");
    const write = operator.files.write.bind(operator.files);
    operator.files.write = async (path, ...rest) =>
      path.startsWith(KEYS) ? { ok: false, error: { code: "ENOSPC", message: "no space left" } } : write(path, ...rest);
    expect((await cctl("luks recovery-system shop --yes")).err).toContain(
      "failed to save the recovery key, so it was not sent",
    );
    expect([node.validKeys(), storedKeys()]).toEqual([[firstKey], [firstKey]]);
  });
});

test("other commands report a locked node, and never offer its fingerprint", async () => {
  await node.lock();
  const other = await node.addAddress();
  operator.put("cluster.yaml", `machines: [{ name: shop, role: single, address: "${node.address}" }]\n`);
  for (const line of [
    "reboot shop",
    "logs shop -f",
    "trust shop",
    `trust ${other}`,
    `enroll ${other}`,
    "cluster apply -f cluster.yaml",
  ]) {
    const { status, all } = await cctl(line, { answers: ["y", "y"] });
    expect([line, status, all]).toEqual([
      line,
      1,
      expect.stringMatching(/appears to be locked[^]*run cctl luks unlock-system /),
    ]);
    expect(all).not.toMatch(/SHA256:|cctl trust/);
  }
  await cctl("forget shop");
  expect(storedKeys()).toEqual([firstKey]);
});

describe("the locked API", () => {
  const issue = (authority: CertificateAndKey, nowMs = Date.now()) =>
    issueClientCertificate({ authority, name: "ann", role: "admin", nowMs, random: realRandom });
  const readCa = (): CertificateAndKey => ({
    certificate: operator.text(`${STORE}/operator-ca.pem`) ?? "",
    privateKey: operator.text(`${STORE}/operator-ca.key`) ?? "",
  });

  /** Returns the status and the reason, such as `503 locked`. */
  async function call(
    client: CertificateAndKey | undefined,
    method: NodeHttpRequest["method"],
    path: string,
    json?: object,
  ) {
    const opened = await openNodeConnection({
      address: { host: "127.0.0.1", port: Number(node.address.split(":")[1]) },
      ...(client && { credentials: { certificate: client.certificate, key: new Secret("key", client.privateKey) } }),
      acceptsLockedNode: true,
      timeoutMs: 60_000,
    });
    const request = { method, path, idleTimeoutMs: 60_000, ...(json && { body: JSON.stringify(json) }) };
    const response = opened.ok ? await opened.value.call(request) : opened;
    if (!response.ok) throw new Error(response.error.message);
    expect(response.value.body).not.toMatch(/PRIVATE KEY/);
    return `${response.value.status} ${JSON.parse(response.value.body).reason}`;
  }

  test("accepts only admins of the operator CA, even with an expired certificate", async () => {
    await node.lock();
    const body = { recoveryKey: firstKey, bindToTpm: false };
    const stranger = await issue(
      await createOperatorCa({ commonName: "other", nowMs: Date.now(), random: realRandom }),
    );
    expect(await call(undefined, "GET", "/v1/unlock")).toBe("401 no-certificate");
    expect(await call(stranger, "POST", "/v1/unlock", body)).toBe("401 wrong-ca");
    const expired = await issue(readCa(), Date.UTC(2001, 0, 1));
    expect(await call(expired, "GET", "/v1/unlock")).toBe("200 the Secure Boot settings have changed");
  });

  test("refuses other routes, invalid requests and dry runs", async () => {
    await node.lock();
    const admin = await issue(readCa());
    const body = { recoveryKey: firstKey, bindToTpm: false };
    expect([
      await call(admin, "GET", "/v1/health"),
      await call(admin, "PUT", "/v1/unlock", body),
      await call(admin, "POST", "/v1/unlock", { recoveryKey: firstKey }),
      await call(admin, "POST", "/v1/unlock", { ...body, recoveryKey: "x" }),
      await call(admin, "POST", "/v1/unlock?dryRun=true", body),
    ]).toEqual(["503 locked", "503 locked", "400 invalid-body", "400 invalid-key", "400 dry-run"]);
    expect(node.isLocked()).toBe(true);
  });

  test("handles one unlock request at a time", async () => {
    await node.lock();
    const admin = await issue(readCa());
    const post = () => call(admin, "POST", "/v1/unlock", { recoveryKey: OTHER_KEY, bindToTpm: false });
    let second = "";
    node.hooks.beforeCommand = async () => (second = await post());
    expect([await post(), second]).toEqual(["400 wrong-key", "409 busy"]);
  });

  test("does not listen if the unlock record has no API settings", async () => {
    await node.lock(() => undefined);
    expect(node.isListening()).toBe(false);
  });
});
