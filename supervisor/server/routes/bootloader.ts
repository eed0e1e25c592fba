/** The route that installs the running release's boot loader if the node has not done so itself. */
import { z } from "zod";
import { formatErrorForResponse, jsonResponse, problem } from "../problem.ts";
import { MAX_SMALL_BODY_BYTES, type Route, defineRouteWithBody } from "../route.ts";

export const BOOTLOADER_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "updateBootloader",
    method: "POST",
    path: "/v1/bootloader/update",
    role: "admin",
    summary: "Install the running release's boot loader, unless the system disks have the same or a newer one",
    schema: z.strictObject({
      acceptPcrChange: z.boolean().optional().meta({
        description: "if true, install it even if the next boot may need the recovery keys of TPM-bound disks",
      }),
    }),
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: async ({ services: { bootloader }, body, note }) => {
      if (bootloader === undefined) {
        const error = "this system did not boot from an installed disk, so it has no boot loader to update";
        return problem(409, error, { reason: "not-installed" });
      }
      const result = await bootloader.update({ acceptsPcrChange: body.acceptPcrChange === true });
      if (!result.ok) return problem(409, formatErrorForResponse(result.error), { reason: result.error.code });
      const { state, message } = result.value;
      if (state === "failed")
        return problem(503, `failed to update the boot loader: ${message}`, { reason: "not-written" });
      note(state);
      return jsonResponse(200, result.value);
    },
  }),
];
