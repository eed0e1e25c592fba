/**
 * Implements `cctl pki`, which manages the operator CA and client certificates. The CA key never leaves this machine
 * and is never overwritten.
 */
import { X509Certificate } from "node:crypto";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { CLIENT_CERTIFICATE_LIFETIME_MS, issueClientCertificate, createOperatorCa } from "../../lib/pki/issue.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import type { KeyPair } from "../../lib/pki/model.ts";
import { OPERATOR_ROLES, type OperatorRole } from "../../lib/core/operator-role.ts";
import { printJsonOrYaml } from "../client/print-response.ts";
import type { ParsedArguments, FlagSpec } from "../cli/arguments.ts";
import { type CctlCommand, type CctlContext, exitStatus } from "../cli/context.ts";
import { ledgerEntryFromPem } from "../store/revocation-entry.ts";
import { readCertificateLedger, updateCertificateLedger } from "../store/revocation-ledger.ts";
import { listRevokedCertificates, withCertificatesListed } from "../store/revocation-model.ts";
import { buildCertificateReport, formatCertificateReport } from "./revocation/report.ts";
import { openCctlStore } from "../store/store.ts";

const identityFlags: readonly FlagSpec[] = [
  { name: "name", value: "NAME", help: "whom the certificate names; default $USER" },
  { name: "lifetime", value: "90d", help: "of the certificate: days (d) or hours (h)" },
];

export const pkiCommands: readonly CctlCommand[] = [
  {
    words: ["pki", "init"],
    operands: "",
    summary: "make the operator CA, and your admin certificate",
    flags: identityFlags,
    run: init,
  },
  {
    words: ["pki", "issue"],
    operands: "",
    summary: "make a client certificate: for yourself, or with --to for somebody else",
    flags: [
      ...identityFlags,
      { name: "role", value: OPERATOR_ROLES.join("|"), help: "default admin; with --to it must be given" },
      { name: "to", value: "FOLDER", help: "a new store, to be handed over whole; it lacks the CA key" },
    ],
    run: issue,
  },
  {
    words: ["pki", "show"],
    operands: "",
    summary: "whose certificates these are, which were issued and revoked, and which nodes have not heard",
    flags: [],
    run: show,
  },
];

async function init(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const { store } = context;
  const existingCa = await store.readText("ca");
  if (!existingCa.ok) return existingCa;
  const key = await store.readKey("caKey");
  if (!key.ok) return key;
  const refuse = (): Result<never, AppError> =>
    fail("exists", `there is an operator CA in ${store.dir} already`, {
      hint: "it is never overwritten, nodes obey it; another one goes into another --dir",
    });
  if (existingCa.value !== undefined || key.value !== undefined) return refuse();
  const request = readRequest(context, args);
  if (!request.ok) return request;
  const authority = await createOperatorCa({
    commonName: "Corium operators",
    nowMs: context.clock.nowMs(),
    random: context.random,
  });
  // Write the key first, because a CA certificate without its key would block the next attempt.
  const written = await writeAll([
    () => store.write("caKey", authority.privateKey, { isNew: true }),
    () => store.write("ca", authority.certificate),
    () => updateCertificateLedger(context, () => ({ isWhole: true, certificates: [] })),
  ]);
  if (!written.ok) return written.error.code === "EEXIST" ? refuse() : written;
  const issued = await issueInto(context, store, authority, request.value);
  if (!issued.ok) return issued;
  context.io.out(
    `operator CA   ${fingerprintOfPem(authority.certificate) ?? ""}\n` +
      `certificate   ${request.value.name} (${request.value.role}), until ${issued.value}\n` +
      `kept in       ${store.dir}\n\n` +
      `Back up ${store.path("caKey")}: who has it commands your nodes, and without it they need their console.\n` +
      "Next: cctl enroll ADDRESS\n",
  );
  return ok(exitStatus.done);
}

async function issue(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const { store } = context;
  const certificate = await store.readText("ca");
  if (!certificate.ok) return certificate;
  const key = await store.readKey("caKey");
  if (!key.ok) return key;
  if (certificate.value === undefined || key.value === undefined) {
    return fail("no-ca", `there is no operator CA with its key in ${store.dir}`, {
      hint:
        certificate.value === undefined
          ? "cctl pki init makes one"
          : "whoever made this store has the key, and issues certificates for it",
    });
  }
  const request = readRequest(context, args);
  if (!request.ok) return request;
  if (args.flags.has("to") && !args.flags.has("role")) {
    return fail("usage", "what may the other one do?", { hint: `give --role ${OPERATOR_ROLES.join("|")}` });
  }
  const authority = { certificate: certificate.value, privateKey: key.value.reveal() };
  const directory = args.flags.get("to");
  if (directory === undefined) {
    const issued = await issueInto(context, store, authority, request.value);
    if (!issued.ok) return issued;
    context.io.out(`certificate   ${request.value.name} (${request.value.role}), until ${issued.value}\n`);
    return ok(exitStatus.done);
  }
  const other = openCctlStore(context.files, directory);
  for (const file of ["certificate", "key", "ca", "caKey"] as const) {
    const found = await context.files.stat(other.path(file));
    if (!found.ok) return found;
    if (found.value !== null)
      return fail("exists", `${other.path(file)} is there already`, { hint: "name a new folder" });
  }
  const nodes = await store.readText("config");
  if (!nodes.ok) return nodes;
  const ledger = await readCertificateLedger(store);
  if (!ledger.ok) return ledger;
  const revoked = listRevokedCertificates(ledger.value);
  const copied = await writeAll([
    () => other.write("ca", authority.certificate),
    // Copy the pinned fingerprints, so the recipient never has to trust an unverified node.
    ...(nodes.value === undefined ? [] : [() => other.write("config", nodes.value ?? "")]),
    // Copy the revocations to another admin's store, so the nodes that this admin claims receive them.
    ...(request.value.role === "admin" && revoked.length > 0
      ? [() => updateCertificateLedger({ ...context, store: other }, () => ({ isWhole: false, certificates: revoked }))]
      : []),
  ]);
  if (!copied.ok) return copied;
  const issued = await issueInto(context, other, authority, request.value);
  if (!issued.ok) return issued;
  context.io.out(
    `certificate   ${request.value.name} (${request.value.role}), until ${issued.value}\n` +
      `kept in       ${directory}\n\nHand it over whole, by a safe way: it holds the private key.\n`,
  );
  return ok(exitStatus.done);
}

async function show(context: CctlContext): Promise<Result<number, AppError>> {
  const { store } = context;
  const ca = await store.readText("ca");
  if (!ca.ok) return ca;
  const ownCertificate = await store.readText("certificate");
  if (!ownCertificate.ok) return ownCertificate;
  const nodes = await store.nodes();
  if (!nodes.ok) return nodes;
  const ledger = await readCertificateLedger(store);
  if (!ledger.ok) return ledger;
  const listed = buildCertificateReport(ledger.value, nodes.value, context.clock.nowMs());
  const report = {
    store: store.dir,
    ...(ca.value === undefined ? {} : { ca: describeCertificate(ca.value) }),
    ...(ownCertificate.value === undefined ? {} : { certificate: describeCertificate(ownCertificate.value) }),
    nodes: nodes.value,
    ...listed,
  };
  if (context.output !== "text") printJsonOrYaml(context, report);
  else {
    const line = (label: string, pem: string | undefined): string => {
      if (pem === undefined) return `${label.padEnd(14)}none\n`;
      const { subject, fingerprint, expires } = describeCertificate(pem);
      return `${label.padEnd(14)}${fingerprint}\n${" ".repeat(14)}${subject}, until ${expires}\n`;
    };
    const pins = nodes.value.map(({ address, fingerprint, name }) =>
      `${fingerprint}  ${address}  ${name ?? ""}`.trimEnd(),
    );
    context.io.out(
      `store         ${store.dir}\n${line("operator CA", ca.value)}${line("certificate", ownCertificate.value)}` +
        `nodes         ${pins.length === 0 ? "none" : pins.join(`\n${" ".repeat(14)}`)}\n${formatCertificateReport(listed)}`,
    );
  }
  return ok(exitStatus.done);
}

interface CertificateRequest {
  readonly name: string;
  readonly role: OperatorRole;
  readonly lifetimeMs: number;
}

function readRequest(context: CctlContext, args: ParsedArguments): Result<CertificateRequest, AppError> {
  const name = args.flags.get("name") ?? context.io.env["USER"] ?? "operator";
  if (!/^[\w.@ -]{1,64}$/.test(name)) return fail("usage", `'${name}' is no name for a certificate`);
  const role = OPERATOR_ROLES.find((known) => known === (args.flags.get("role") ?? "admin"));
  if (role === undefined)
    return fail("usage", `'${args.flags.get("role") ?? ""}' is no role: wanted ${OPERATOR_ROLES.join(", ")}`);
  const text = args.flags.get("lifetime");
  if (text === undefined) return ok({ name, role, lifetimeMs: CLIENT_CERTIFICATE_LIFETIME_MS });
  const lifetime = /^([1-9]\d{0,4})([dh])$/.exec(text);
  if (lifetime === null) return fail("usage", `'${text}' is no lifetime: wanted days or hours, as 90d or 12h`);
  return ok({ name, role, lifetimeMs: Number(lifetime[1]) * (lifetime[2] === "d" ? 86_400_000 : 3_600_000) });
}

/** Issues a client certificate into a store, and returns its expiry date. */
async function issueInto(
  context: CctlContext,
  store: CctlContext["store"],
  authority: KeyPair,
  request: CertificateRequest,
): Promise<Result<string, AppError>> {
  const pair = await issueClientCertificate({
    authority,
    nowMs: context.clock.nowMs(),
    random: context.random,
    ...request,
  });
  // Also record the certificate that is being overwritten, because an older cctl did not list it in the ledger.
  const before = await store.readText("certificate");
  if (!before.ok) return before;
  const entries = [before.value ?? "", pair.certificate].flatMap((pem) => {
    const entry = ledgerEntryFromPem(pem, authority.certificate);
    return entry.ok ? entry.value : [];
  });
  const written = await writeAll([
    // Update the ledger first, because a certificate missing from it could not be revoked by name.
    () => updateCertificateLedger(context, (ledger) => withCertificatesListed(ledger, entries)),
    () => store.write("key", pair.privateKey),
    () => store.write("certificate", pair.certificate),
  ]);
  return written.ok ? ok(describeCertificate(pair.certificate).expires) : written;
}

async function writeAll(writes: readonly (() => Promise<Result<void, AppError>>)[]): Promise<Result<void, AppError>> {
  for (const write of writes) {
    const written = await write();
    if (!written.ok) return written;
  }
  return ok(undefined);
}

function describeCertificate(pem: string): { subject: string; fingerprint: string; expires: string } {
  const certificate = new X509Certificate(pem);
  return {
    subject: certificate.subject.split("\n").reverse().join(", "),
    fingerprint: fingerprintOfPem(pem) ?? "",
    expires: new Date(certificate.validTo).toISOString().slice(0, 10),
  };
}
