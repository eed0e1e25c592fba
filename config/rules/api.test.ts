import { describe, expect, test } from "bun:test";
import { realRandom } from "../../lib/host/random.ts";
import { issueClientCertificate, createOperatorCa } from "../../lib/pki/issue.ts";
import { parseDocument } from "../load.ts";
import { testRuleCases } from "../../test/support/rule-cases.ts";

const nowMs = Date.UTC(2027, 0, 1);
const yearMs = 365 * 86_400_000;
const mint = (atMs: number): ReturnType<typeof createOperatorCa> =>
  createOperatorCa({ commonName: "operators", nowMs: atMs, random: realRandom });
const [authority, expired, notYetValid] = await Promise.all([
  mint(nowMs),
  mint(nowMs - 11 * yearMs),
  mint(nowMs + yearMs),
]);
const client = await issueClientCertificate({ authority, name: "ops", role: "admin", nowMs, random: realRandom });

const inline = (pem: string): string => JSON.stringify(pem);
const api = (...fields: string[]): string => `role: single\napi: {${fields.join(", ")}}\n`;
const ca = `operatorCA: ${inline(authority.certificate)}`;

describe("api", () => {
  testRuleCases(
    [
      ["accepts an inline operator CA", api(ca)],
      ["accepts an operator CA from a file", api("operatorCAFrom: {file: /ca.pem}")],
      ["accepts maintenance mode", api("enabled: true")],
      ["accepts a disabled API", api("enabled: false")],
      ["treats {} as absent", api()],
      ["refuses a CA when the API is disabled", api("enabled: false", ca), "conflict api.operatorCA"],
      [
        "refuses all other fields when the API is disabled",
        api("enabled: false", "operatorCAFrom: {file: /c}", "insecure: true", "awaitConfig: true"),
        "conflict api.operatorCAFrom",
        "conflict api.insecure",
        "conflict api.awaitConfig",
      ],
      [
        "reports enabled: false when it follows a CA",
        api("operatorCAFrom: {file: /a}", "enabled: false"),
        "conflict api.enabled",
      ],
      [
        "reports enabled: false when it follows awaitConfig",
        api("awaitConfig: true", "enabled: false"),
        "conflict api.enabled",
      ],
      [
        "reports enabled: false when it follows insecure",
        api("insecure: true", "enabled: false"),
        "conflict api.enabled",
      ],
      ["reports the later of two CA fields", api("operatorCAFrom: {file: /c}", ca), "conflict api.operatorCA"],
      ["reports insecure when it follows a CA", api("enabled: true", ca, "insecure: true"), "conflict api.insecure"],
      ["reports a CA when it follows insecure", api("enabled: true", "insecure: true", ca), "conflict api.operatorCA"],
      ["refuses insecure without an explicit enabled: true", api("insecure: true"), "conflict api.insecure"],
      ["accepts insecure in maintenance mode", api("enabled: true", "insecure: true")],
      [
        "refuses a client certificate as the CA",
        api(`operatorCA: ${inline(client.certificate)}`),
        "value api.operatorCA",
      ],
      [
        "refuses two certificates",
        api(`operatorCA: ${inline(authority.certificate + notYetValid.certificate)}`),
        "value api.operatorCA",
      ],
      ["refuses text that is not a certificate", api("operatorCA: operators"), "value api.operatorCA"],
      ["refuses a private key", api(`operatorCA: ${inline(authority.privateKey)}`), "compromised api.operatorCA"],
      [
        "refuses a private key next to the certificate",
        api(`operatorCA: ${inline(authority.certificate + authority.privateKey)}`),
        "compromised api.operatorCA",
      ],
      ["refuses an expired CA", api(`operatorCA: ${inline(expired.certificate)}`), "expired api.operatorCA"],
      [
        "refuses a CA that is not valid yet",
        api(`operatorCA: ${inline(notYetValid.certificate)}`),
        "expired api.operatorCA",
      ],
    ],
    { nowMs },
  );
});

test("shows the clock's date when a CA has expired or is not valid yet", () => {
  const messagesFor = (pem: string): readonly string[] =>
    parseDocument(api(`operatorCA: ${inline(pem)}`), { nowMs }).findings.map(({ message }) => message);
  const today = new Date(nowMs).toISOString().slice(0, 10);
  for (const { certificate } of [expired, notYetValid])
    expect(messagesFor(certificate)).toEqual([expect.stringContaining(`the current date is ${today}`)]);
});
