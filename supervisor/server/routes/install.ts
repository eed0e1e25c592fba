/**
 * Routes for installing without a document: the caller picks a disk, and the live system writes the document itself.
 */
import { z } from "zod";

import { withInstall } from "../../../config/with-install.ts";
import { hasErrors } from "../../../lib/core/finding.ts";
import type { Result } from "../../../lib/core/result.ts";
import { err, ok } from "../../../lib/core/result.ts";
import { nameOf } from "../../../state/requester.ts";
import { giveConsent } from "../../node/own-consent.ts";
import { acceptDocument } from "../accept-document.ts";
import type { InstallAnswer, InstallOffersAnswer } from "../../../api/wire.ts";
import { oneAtATime } from "../one-at-a-time.ts";
import { json, problem, type Problem, sentence } from "../problem.ts";
import type { Reply } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { SMALL_BODY_BYTES, withBody } from "../route.ts";
import type { ApiServices } from "../services.ts";

/**
 * Only stable identifiers are accepted, never a kernel name, so that the disk that gets written is the one that was
 * shown.
 */
const diskRefSchema = z.union([
  z.strictObject({ serial: z.string().min(1) }),
  z.strictObject({ wwn: z.string().min(1) }),
  z.string().startsWith("/dev/disk/by-"),
]);
const installSchema = z.strictObject({
  disk: diskRefSchema,
  mirror: diskRefSchema.optional(),
  wipe: z.boolean().optional(),
  wipeOwn: z.boolean().optional(),
});
type InstallRequest = z.output<typeof installSchema>;

export const INSTALL_ROUTES: readonly Route[] = [
  {
    id: "listInstallOffers",
    method: "GET",
    path: "/v1/install",
    role: "readonly",
    summary: "live system: the disks it could install itself to, what each holds, and why not the others",
    run: handleListInstallOffers,
  },
  withBody({
    id: "install",
    method: "POST",
    path: "/v1/install",
    role: "admin",
    summary: "live system: install to this disk; its document, if there is one, gets that block",
    schema: installSchema,
    limitBytes: SMALL_BODY_BYTES,
    run: (context) => oneAtATime(context.services, () => handleInstall(context)),
  }),
];

const notLive = (): Problem =>
  problem(409, "only a live system installs; start this machine from the ISO or by PXE", { reason: "not-live" });

async function handleListInstallOffers({ services }: RouteContext): Promise<Reply<"listInstallOffers">> {
  if (services.install === undefined) return notLive();
  const offers = await services.install.offers();
  if (!offers.ok) return problem(503, sentence(offers.error), { reason: offers.error.code });
  return json(200, offers.value satisfies InstallOffersAnswer);
}

async function handleInstall({ services, body, requester }: RouteContext<InstallRequest>): Promise<Reply<"install">> {
  const { install: installer, state, host } = services;
  if (installer === undefined) return notLive();
  const { disk, mirror, wipe = false, wipeOwn = false } = body;
  const block = { disk, ...(mirror === undefined ? {} : { mirror }), wipe };
  const checked = await installer.judge(block, wipeOwn);
  if (!checked.ok) return problem(503, sentence(checked.error), { reason: checked.error.code });
  const { findings, givenUp } = checked.value;
  if (hasErrors(findings)) {
    return problem(409, "this machine can't be installed so, and nothing was changed; see problems", {
      reason: "refused",
      problems: findings,
    });
  }
  const existing = await readExistingDocument(services);
  if (!existing.ok) return existing.error;
  const text = withInstall(existing.value, block);
  if (!text.ok) return problem(409, sentence(text.error), { reason: text.error.code });
  const composed = services.config.parse(text.value);
  if (composed.document === undefined) {
    return problem(409, "with this install block the present document is not valid; see problems", {
      reason: "invalid-document",
      problems: composed.findings,
    });
  }
  // Record the consent before the document, so that whoever reads the document also finds the consent.
  if (wipeOwn && givenUp.length > 0) {
    giveConsent(state, {
      atMs: host.clock.nowMs(),
      by: nameOf(requester),
      disks: givenUp.map(({ identity }) => identity),
    });
  }
  const refused = await acceptDocument(services, text.value, requester, "install");
  return refused ?? json(200, { installing: true, warnings: findings } satisfies InstallAnswer);
}

/** Fails if a document exists but is unreadable or invalid, so that it is not silently replaced. */
async function readExistingDocument({ config }: ApiServices): Promise<Result<string, Problem>> {
  const existing = await config.findOwn();
  if (existing.kind === "none") return ok("");
  if (existing.kind === "failed") return err(problem(409, sentence(existing.error), { reason: existing.error.code }));
  const { document, findings } = config.parse(existing.text);
  if (document !== undefined) return ok(existing.text);
  return err(
    problem(409, `the document from ${existing.origin} is not valid; correct it or take it away, then install`, {
      reason: "invalid-document",
      problems: findings,
    }),
  );
}
