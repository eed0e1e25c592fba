import { jsonWithEtag } from "../etag.ts";
import type { Route } from "../route.ts";

export const OPENAPI_ROUTE: Route = {
  id: "getOpenApi",
  method: "GET",
  path: "/v1/openapi.json",
  role: "readonly",
  summary: "Get this OpenAPI document",
  hasEtag: true,
  needsNoState: true,
  async run({ services }) {
    // The import is lazy to save memory, because most nodes never serve this document.
    const { default: page } = await import("../../../api/openapi.json");
    return jsonWithEtag({ ...page, info: { ...page.info, version: services.version } });
  },
};
