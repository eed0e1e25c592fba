import { z } from "zod";

import { REVOKE_PATH, type RevokeAnswer, type RevokedAnswer } from "../../../api/revocation.ts";
import { parseAuthority } from "../../../lib/pki/authority.ts";
import { spellSerial } from "../../../lib/pki/serial.ts";
import { json, problem } from "../problem.ts";
import type { Reply } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { DOCUMENT_BODY_BYTES, withBody } from "../route.ts";

const MAX_AT_ONCE = 5_000;
/** The audit has one line for a request, however many it brings. */
const MAX_NOTED = 8;

const certificateSchema = z.strictObject({
  serial: z.string().refine((text) => spellSerial(text) !== undefined, "wanted a serial number in hex"),
  issuer: z.string().min(1).max(1024).optional(),
});
const revokeSchema = z.strictObject({
  certificates: z
    .array(certificateSchema)
    .min(1)
    .max(MAX_AT_ONCE)
    .meta({
      description: `at most ${MAX_AT_ONCE}, each with serial in hex, and issuer (RFC 4514) unless it is the node's CA`,
    }),
});
type Body = z.output<typeof revokeSchema>;

export const REVOKE_ROUTES: readonly Route[] = [
  withBody({
    id: "revokeCertificates",
    method: "POST",
    path: REVOKE_PATH,
    role: "admin",
    summary: "let these certificates in no more, and end their connections; never the caller's own",
    refuses: { 409: "one of them is the certificate of the call (own-certificate), or the node obeys no CA" },
    schema: revokeSchema,
    limitBytes: DOCUMENT_BODY_BYTES,
    run: revoke,
  }),
  {
    id: "listRevoked",
    method: "GET",
    path: "/v1/ca/revoked",
    role: "admin",
    summary: "the certificates that were revoked here, and when",
    run({ services }) {
      const revoked = services.state.claim
        .revoked()
        .map(({ issuer, serial, atMs }) => ({ issuer, serial, at: new Date(atMs).toISOString() }));
      return json(200, { revoked } satisfies RevokedAnswer);
    },
  },
];

/** Nothing is awaited between the look at the caller and the write: of two admins who revoke each other, one stays. */
function revoke({ services, body, wire, note, isStillAllowed }: RouteContext<Body>): Reply<"revokeCertificates"> {
  const { state, host, connections } = services;
  if (!isStillAllowed()) return problem(401, "the client certificate counts no more", { reason: "revoked" });
  const authority = parseAuthority(state.claim.get()?.operatorCA ?? "");
  if (!authority.ok) return problem(409, "this node obeys no CA; claim it first", { reason: "unclaimed" });
  const wanted = body.certificates.map(({ serial, issuer = authority.value.subject }) => ({
    issuer,
    serial: spellSerial(serial) ?? serial,
  }));
  const theirs = connections
    .certified()
    .filter(({ identity }) =>
      wanted.some(({ issuer, serial }) => issuer === identity.issuer && serial === identity.serial),
    );
  if (theirs.some(({ number }) => number === wire.connection)) {
    const error = "one of them is the certificate of this call, so nothing was revoked; come with another admin's";
    return problem(409, error, { reason: "own-certificate" });
  }
  const atMs = host.clock.nowMs();
  const added = state.transaction(() =>
    wanted.filter(({ issuer, serial }) => state.claim.revoke(issuer, serial, atMs)),
  );
  for (const connection of theirs) connection.end();
  const serials = added.slice(0, MAX_NOTED).map(({ serial }) => serial);
  const more = added.length > MAX_NOTED ? ` and ${added.length - MAX_NOTED} more` : "";
  note(added.length === 0 ? "revoked already" : `revoked ${serials.join(", ")}${more}`);
  const kept = services.install === undefined;
  return json(200, { added: added.length, ended: theirs.length, kept } satisfies RevokeAnswer);
}
