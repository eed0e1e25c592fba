/** Holds the model's routes to api/openapi.json, which other tests hold to the real daemon. */
import { expect, test } from "bun:test";
import { findOpenApiOperation, findOpenApiViolations } from "../openapi/validate-response.ts";
import { ADDON_VERSIONS, stopK0s } from "./cluster.ts";
import { MAINTENANCE } from "./maintenance.ts";
import { runProcess } from "./process.ts";
import type { Reply } from "./reply.ts";
import { ROUTES } from "./routes.ts";
import { createRunningCluster } from "./running-cluster.ts";
import { backUpCluster, replaceMachines } from "./lost-site.ts";
import { prepareNewRouter } from "./new-router.ts";

const headers = new Headers({ "content-type": "application/json", "corium-version": "" });
const splitRoute = (route: string) => route.split(" ") as [method: string, path: string];

test("every route of the model is a real one", () => {
  expect(Object.keys(ROUTES).filter((route) => findOpenApiOperation(...splitRoute(route)) === undefined)).toEqual([]);
});

test("every route of the model responds as the real one is described", async () => {
  const [violations, untried] = [new Set<string>(), new Set(Object.keys(ROUTES))];
  const onReply = (route: string, { status, json, bytes }: Reply): void => {
    if (status < 300) untried.delete(route);
    if (bytes !== undefined) return;
    const found = findOpenApiViolations(...splitRoute(route), { status, headers, text: JSON.stringify(json) });
    // The model has no headers of its own.
    for (const violation of found) if (!/the header \S+ is missing/.test(violation)) violations.add(violation);
  };
  const site = await createRunningCluster({ controllers: 2, workers: 2, hasMesh: true, hasVip: true }, { onReply });
  const { cluster, requester, file, apply, machine } = site;
  Object.assign(file.revisions, { registry: 1, taint: 1 });
  await apply("", ({ route }) => (route.endsWith("confirm") ? "kill-before" : undefined));
  site.deleteFromFile("m4");
  await apply("--remove m4");
  await prepareNewRouter(site, file);
  await apply("--move all");
  await backUpCluster(site, file);
  await replaceMachines(site, file.entries);
  await apply("--restore --powered-off m1,m2");
  for (const prepare of Object.values(MAINTENANCE)) await runProcess(site, `${prepare(site, file).command} --yes`);
  file.addonVersion = ADDON_VERSIONS.broken;
  await apply();

  // The routes that these commands did not need have no body.
  const request = {
    body: {} as never,
    query: new URLSearchParams(),
    isDryRun: false,
    id: "",
    etag: undefined,
    k0sConsent: undefined,
  };
  for (const [route, handle] of Object.entries(ROUTES).filter(([name]) => untried.has(name)))
    onReply(route, await handle({ ...request, cluster, requester, machine: machine("m1"), sendLine: undefined }));
  stopK0s(cluster, machine("m2"));
  await apply("--dry-run");
  expect([...violations, ...untried]).toEqual([]);
}, 120_000);
