/**
 * Implements `cctl pki`, which manages the operator CA and client certificates. The CA key never leaves this machine
 * and is never overwritten.
 */
import { X509Certificate } from "node:crypto";
import type { ErrorCode } from "../../lib/core/error-code.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { CLIENT_CERTIFICATE_LIFETIME_MS, issueClientCertificate, createOperatorCa } from "../../lib/pki/issue.ts";
import { parseOperatorCa } from "../../lib/pki/authority.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import type { CertificateAndKey } from "../../lib/pki/model.ts";
import { OPERATOR_ROLES, type OperatorRole } from "../../lib/core/operator-role.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import type { ParsedArguments, FlagSpec } from "../../lib/core/arguments.ts";
import { formatColumns, toLabeledRows } from "../../lib/core/columns.ts";
import { copySiteNames } from "../sites/identify.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { ledgerEntryFromPem } from "../store/revocation-entry.ts";
import { readCertificateLedger, updateCertificateLedger } from "../store/revocation-ledger.ts";
import { listRevokedCertificates, withCertificatesInLedger } from "../store/revocation-model.ts";
import { buildIssuedCertificateReport, formatIssuedCertificateReport } from "./revocation/report.ts";
import { openCctlStore } from "../store/store.ts";

const CA_WARNING_MS = 365 * 86_400_000;

const identityFlags: readonly FlagSpec[] = [
  { name: "name", value: "NAME", help: "Set the certificate holder's name (default: $USER)" },
  { name: "lifetime", value: "90d", help: "Set the certificate's lifetime in days (d) or hours (h)" },
];

export const pkiCommands: readonly CctlCommand[] = [
  {
    words: ["pki", "init"],
    operands: "",
    summary: "Create the operator CA and your admin certificate",
    example: "cctl pki init --name alice",
    flags: identityFlags,
    run: init,
  },
  {
    words: ["pki", "issue"],
    operands: "",
    summary: "Issue a client certificate for yourself or, with --to, someone else",
    example: "cctl pki issue --name bob --role readonly --to ./bob",
    flags: [
      ...identityFlags,
      { name: "role", value: OPERATOR_ROLES.join("|"), help: "Set the role (default: admin; required with --to)" },
      { name: "to", value: "DIR", help: "Create a store directory for someone else, without the CA key" },
    ],
    run: issue,
  },
  {
    words: ["pki", "show"],
    operands: "",
    summary: "Show the CA, issued and revoked certificates, and pending revocations",
    example: "cctl pki show",
    flags: [],
    run: show,
  },
];

/**
 * Creates the CA and an admin certificate if the store has none, and finishes a `pki init` that was interrupted. It
 * reports a new CA on standard error.
 */
export async function ensureOperatorCredentials(context: CctlContext): Promise<Result<unknown, AppError>> {
  const { store, io } = context;
  const owned = await store.checkOwnership();
  if (!owned.ok) return owned;
  const [ca, certificate, nodes] = [
    await store.readText("ca"),
    await store.readText("certificate"),
    await store.nodes(),
  ];
  if (!ca.ok) return ca;
  if (!certificate.ok || certificate.value !== undefined) return certificate;
  if (!nodes.ok) return nodes;
  const request = readRequest(context, new Map());
  if (ca.value !== undefined) {
    const authority = await readAuthority(context);
    if (!authority.ok) return authority;
    return request.ok ? issueInto(context, store, authority.value, request.value) : request;
  }
  if (!request.ok) return request;
  const marker = await context.files.stat(unfinishedCaMarkerPath(store));
  if (!marker.ok) return marker;
  const isKeyUnused = marker.value !== null && nodes.value.length === 0;
  const removed = isKeyUnused ? await context.files.remove(store.path("caKey")) : ok(undefined);
  const created = removed.ok ? await createAuthority(context, request.value) : removed;
  if (created.ok) io.err(`created an operator CA in ${store.dir}\n${formatBackupAdvice(store)}\n`);
  return created;
}

const formatBackupAdvice = (store: CctlContext["store"]): string =>
  `Back up the whole directory ${store.dir}, now and after you add nodes. Anyone with a copy has full control of your nodes. If you lose it, you need console access to each node.`;

/** This file exists while a CA is being created. Without it, a key that has no certificate may be a restored backup. */
const unfinishedCaMarkerPath = (store: CctlContext["store"]): string => `${store.dir}/operator-ca.unfinished`;

const caCertificateMissingFailure = (code: ErrorCode, store: CctlContext["store"]): Result<never, AppError> =>
  fail(code, `an operator CA key already exists in ${store.dir}, but its certificate is missing`, {
    hint: "copy operator-ca.pem from a backup, a colleague's store or a document's api.operatorCA, and run `cctl pki issue`; if there is no copy, move the key away, run `cctl pki init`, and re-key each node from its rescue menu",
  });

/** Refuses a filesystem without file modes, because cctl would not read the keys that it wrote there. */
async function checkModeWasKept({ files, store }: CctlContext, path: string): Promise<Result<void, AppError>> {
  const stat = await files.stat(path);
  if (!stat.ok) return stat;
  if (stat.value !== null && (stat.value.mode & 0o077) === 0) return ok(undefined);
  await files.remove(path);
  return fail("store", `the filesystem of ${store.dir} does not keep file modes, so other users could read the keys`, {
    hint: "pass a --dir on another filesystem, or mount this one with umask=077",
  });
}

/** Creates the CA and a first certificate. Returns the CA's fingerprint and the certificate's expiry date. */
async function createAuthority(
  context: CctlContext,
  request: CertificateRequest,
): Promise<Result<{ readonly fingerprint: string; readonly expires: string }, AppError>> {
  const { store } = context;
  const existingCa = await store.readText("ca");
  if (!existingCa.ok) return existingCa;
  const key = await store.readKey("caKey");
  if (!key.ok) return key;
  const refuse = (): Result<never, AppError> =>
    fail("exists", `an operator CA already exists in ${store.dir}`, {
      hint: "the CA is never overwritten, because nodes trust it; to create another CA, pass a different --dir",
    });
  if (existingCa.value !== undefined) return refuse();
  if (key.value !== undefined) return caCertificateMissingFailure("exists", store);
  const authority = await createOperatorCa({
    commonName: "Corium operators",
    nowMs: context.clock.nowMs(),
    random: context.random,
  });
  // Write the key first, because a CA certificate without its key would block the next attempt.
  const written = await writeAll([
    store.checkOwnership,
    () => context.files.mkdir(store.dir, { mode: 0o700 }),
    () => context.files.write(unfinishedCaMarkerPath(store), "", { mode: 0o600 }),
    () => checkModeWasKept(context, unfinishedCaMarkerPath(store)),
    () => store.write("caKey", authority.privateKey, { isNew: true }),
    () => store.write("ca", authority.certificate),
    () => context.files.remove(unfinishedCaMarkerPath(store)),
    () => updateCertificateLedger(context, () => ({ isWhole: true, certificates: [] })),
  ]);
  if (!written.ok) return written.error.code === "EEXIST" ? refuse() : written;
  const issued = await issueInto(context, store, authority, request);
  return issued.ok ? ok({ fingerprint: fingerprintOfPem(authority.certificate) ?? "", expires: issued.value }) : issued;
}

async function init(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const { store } = context;
  const request = readRequest(context, args.flags);
  if (!request.ok) return request;
  const created = await createAuthority(context, request.value);
  if (!created.ok) return created;
  context.io.out(
    `operator CA   ${created.value.fingerprint}\n` +
      `certificate   ${request.value.name} (${request.value.role}), expires ${created.value.expires}\n` +
      `stored in     ${store.dir}\n\n` +
      `${formatBackupAdvice(store)}\n` +
      "Next: cctl enroll ADDRESS\n",
  );
  return ok(cctlExitCodes.done);
}

/** Reads the CA in order to issue a certificate, which cannot outlive it. */
async function readAuthority({ store, clock, io }: CctlContext): Promise<Result<CertificateAndKey, AppError>> {
  const owned = await store.checkOwnership();
  if (!owned.ok) return owned;
  const certificate = await store.readText("ca");
  if (!certificate.ok) return certificate;
  const key = await store.readKey("caKey");
  if (!key.ok) return key;
  if (certificate.value === undefined && key.value !== undefined) return caCertificateMissingFailure("no-ca", store);
  if (certificate.value === undefined || key.value === undefined) {
    return fail("no-ca", `the operator CA or its key is missing from ${store.dir}`, {
      hint:
        certificate.value === undefined
          ? "run `cctl pki init` to create a CA"
          : "ask the person who created this directory to issue the certificate; they hold the CA key",
    });
  }
  const parsed = parseOperatorCa(certificate.value);
  if (!parsed.ok) return parsed;
  const [{ notAfterMs }, nowMs] = [parsed.value, clock.nowMs()];
  const [expiry, today] = [notAfterMs, nowMs].map((ms) => new Date(ms).toISOString().slice(0, 10));
  if (notAfterMs <= nowMs) {
    return fail("ca-expired", `the operator CA expired on ${expiry}, so it cannot issue a valid certificate`, {
      hint: `this machine's clock says ${today}; if that is correct, run \`cctl --dir NEW pki init\`, re-key each node from its rescue menu, and enroll it again`,
    });
  }
  if (notAfterMs - nowMs < CA_WARNING_MS) {
    const hint = "replace it before then with `cctl --dir NEW pki init` and `cctl pki rotate-ca --to NEW`";
    io.err(`cctl: warning: the operator CA and all its certificates expire on ${expiry}\n  hint: ${hint}\n`);
  }
  return ok({ certificate: certificate.value, privateKey: key.value.reveal() });
}

/** Replaces the store's own certificate, with the same name and role, if it has expired and the store has the CA key. */
export async function reissueExpiredCertificate(context: CctlContext): Promise<Result<unknown, AppError>> {
  const { store } = context;
  const [ca, own, key] = [
    await store.readText("ca"),
    await store.readText("certificate"),
    await store.readKey("caKey"),
  ];
  // The first request to a node reports what is wrong with such a store.
  if (!ca.ok || !own.ok || !key.ok || key.value === undefined) return ok(undefined);
  const entry = ledgerEntryFromPem(own.value ?? "", ca.value ?? "");
  if (!entry.ok) return ok(undefined);
  const { name = "operator", expires = "" } = entry.value;
  const role = OPERATOR_ROLES.find((known) => known === entry.value.role);
  if (role === undefined || Date.parse(expires) > context.clock.nowMs()) return ok(undefined);
  const authority = await readAuthority(context);
  if (!authority.ok) return authority;
  const issued = await issueInto(context, store, authority.value, {
    name,
    role,
    lifetimeMs: CLIENT_CERTIFICATE_LIFETIME_MS,
  });
  if (issued.ok) context.io.err(`your client certificate had expired; issued one that expires on ${issued.value}\n`);
  return issued;
}

async function issue(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const { store } = context;
  const stored = await readAuthority(context);
  if (!stored.ok) return stored;
  const request = readRequest(context, args.flags);
  if (!request.ok) return request;
  if (args.flags.has("to") && !args.flags.has("role")) {
    return fail("usage", "--to requires --role", { hint: `pass --role ${OPERATOR_ROLES.join("|")}` });
  }
  const authority = stored.value;
  const directory = args.flags.get("to");
  if (directory === undefined) {
    const issued = await issueInto(context, store, authority, request.value);
    if (!issued.ok) return issued;
    context.io.out(`certificate   ${request.value.name} (${request.value.role}), expires ${issued.value}\n`);
    return ok(cctlExitCodes.done);
  }
  const other = openCctlStore(context.files, directory);
  for (const file of ["certificate", "key", "ca", "caKey"] as const) {
    const found = await context.files.stat(other.path(file));
    if (!found.ok) return found;
    if (found.value !== null)
      return fail("exists", `${other.path(file)} already exists`, {
        hint: "pass --to a directory that holds no certificates or keys yet",
      });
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
  await copySiteNames(context, other);
  const issued = await issueInto(context, other, authority, request.value);
  if (!issued.ok) return issued;
  context.io.out(
    `certificate   ${request.value.name} (${request.value.role}), expires ${issued.value}\n` +
      `stored in     ${directory}\n\nTransfer the whole directory over a secure channel: it contains the private key.\n`,
  );
  return ok(cctlExitCodes.done);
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
  const listed = buildIssuedCertificateReport(ledger.value, nodes.value, context.clock.nowMs());
  const report = {
    store: store.dir,
    ...(ca.value === undefined ? {} : { ca: describeCertificate(ca.value) }),
    ...(ownCertificate.value === undefined ? {} : { certificate: describeCertificate(ownCertificate.value) }),
    nodes: nodes.value,
    ...listed,
  };
  if (context.output !== "text") printJsonOrYaml(context, report);
  else {
    const describe = (pem: string | undefined): readonly string[] => {
      if (pem === undefined) return ["none"];
      const { subject, fingerprint, expires } = describeCertificate(pem);
      return [fingerprint, `${subject}, expires ${expires}`];
    };
    const pins = nodes.value.map(({ address, fingerprint, name }) =>
      `${fingerprint}  ${address}  ${name ?? ""}`.trimEnd(),
    );
    const rows = [
      ...toLabeledRows("store", [store.dir]),
      ...toLabeledRows("operator CA", describe(ca.value)),
      ...toLabeledRows("certificate", describe(ownCertificate.value)),
      ...toLabeledRows("nodes", pins.length === 0 ? ["none"] : pins),
    ];
    context.io.out(formatColumns(rows, { width: 14 }) + formatIssuedCertificateReport(listed));
  }
  return ok(cctlExitCodes.done);
}

interface CertificateRequest {
  readonly name: string;
  readonly role: OperatorRole;
  readonly lifetimeMs: number;
}

function readRequest(context: CctlContext, flags: ParsedArguments["flags"]): Result<CertificateRequest, AppError> {
  const name = flags.get("name") ?? context.io.env["USER"] ?? "operator";
  if (!/^[\w.@ -]{1,64}$/.test(name))
    return fail(
      "usage",
      `invalid certificate name '${name}': expected 1 to 64 letters, digits, spaces, '_', '.', '@' or '-'`,
    );
  const role = OPERATOR_ROLES.find((known) => known === (flags.get("role") ?? "admin"));
  if (role === undefined)
    return fail("usage", `invalid role '${flags.get("role") ?? ""}': expected one of ${OPERATOR_ROLES.join(", ")}`);
  const text = flags.get("lifetime");
  if (text === undefined) return ok({ name, role, lifetimeMs: CLIENT_CERTIFICATE_LIFETIME_MS });
  const lifetime = /^([1-9]\d{0,4})([dh])$/.exec(text);
  if (lifetime === null) return fail("usage", `invalid lifetime '${text}': expected days or hours, such as 90d or 12h`);
  return ok({ name, role, lifetimeMs: Number(lifetime[1]) * (lifetime[2] === "d" ? 86_400_000 : 3_600_000) });
}

/** Issues a client certificate into a store, and returns its expiry date. */
async function issueInto(
  context: CctlContext,
  store: CctlContext["store"],
  authority: CertificateAndKey,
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
    () => updateCertificateLedger(context, (ledger) => withCertificatesInLedger(ledger, entries)),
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
