/**
 * Implements `cctl ui`. It listens on loopback, writes the login link to a file, opens that file in a browser and
 * serves until Ctrl-C.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { type Server, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { resolve } from "node:path";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { notEnrolledError, requireRightMachines, selectNodes } from "../nodes/cluster-nodes.ts";
import { createUiBackend } from "./calls.ts";
import { type UiServerContext, handleUiRequest, sendJsonResponse } from "./handle-request.ts";
import { createNodeStatusCache } from "./fleet.ts";
import { UI_LOOPBACK_ADDRESS, createUiAccessGuards } from "./guards.ts";

export async function serveUi(
  context: CctlContext,
  { positionals, flags }: ParsedArguments,
): Promise<Result<number, AppError>> {
  const { io, files } = context;
  const portFlag = flags.get("port");
  if (portFlag !== undefined && !(/^[1-9]\d*$/.test(portFlag) && Number(portFlag) <= 65_535))
    return fail("usage", `invalid port '${portFlag}': expected a number from 1 to 65535`);
  const selected = await selectNodes(context, { positionals, flags });
  if (!selected.ok) return selected;
  const { nodes, notEnrolled } = selected.value;
  if (notEnrolled !== undefined) {
    const error = notEnrolledError(notEnrolled.names, notEnrolled.path);
    if (nodes.length === 0) return err(error);
    io.err(`cctl: warning: ${formatError(error)}\n`);
  }
  const checked = await requireRightMachines(context, selected.value);
  if (!checked.ok) return checked;
  const fleet = await createNodeStatusCache(context, nodes);
  if (!fleet.ok) return fleet;
  const server = createServer();
  const port = await listen(server, Number(portFlag ?? 0));
  if (!port.ok) return port;
  const guards = createUiAccessGuards(port.value, context.random);
  const file = resolve(context.store.dir, `ui-${port.value}.html`);
  const writeLink = () => files.write(file, linkPage(guards.link()), { mode: 0o600 });
  const serverContext: UiServerContext = {
    guards,
    backend: createUiBackend(context, fleet.value),
    onAdmitted: writeLink,
  };
  server.on("request", (request, response) => {
    handleUiRequest(serverContext, request, response).catch((thrown: unknown) => {
      if (response.headersSent) response.destroy();
      else sendJsonResponse(response, 500, { problem: `failed to process the response: ${String(thrown)}` });
    });
  });
  try {
    const written = await writeLink();
    if (!written.ok) return written;
    io.out(
      `serving the web UI on ${guards.origin} (Ctrl-C to stop); open this file in a browser to log in:\n${file}\n`,
    );
    if (!flags.has("no-open")) openInBrowser(context, file);
    if (!io.signal.aborted) await once(io.signal, "abort");
    return ok(cctlExitCodes.done);
  } finally {
    server.close();
    server.closeAllConnections();
    await files.remove(file);
  }
}

function listen(server: Server, port: number): Promise<Result<number, AppError>> {
  return new Promise((settle) => {
    server.once("error", ({ code }: NodeJS.ErrnoException) => {
      const reason = code === "EADDRINUSE" ? "is already in use" : `cannot be opened for listening (${code})`;
      settle(
        fail("listen", `port ${port} on ${UI_LOOPBACK_ADDRESS} ${reason}`, {
          hint: "omit --port to use any free port",
        }),
      );
    });
    server.listen(port, UI_LOOPBACK_ADDRESS, () => settle(ok((server.address() as AddressInfo).port)));
  });
}

const linkPage = (link: string): string =>
  `<!doctype html>\n<meta charset="utf-8">\n<meta http-equiv="refresh" content="0; url=${link}">\n<title>Corium</title>\n<a href="${link}">Open the page</a>\n`;

/**
 * Opens the link file in a browser. The link itself is never passed, because every local user can see a program's
 * arguments.
 */
function openInBrowser({ io }: CctlContext, file: string): void {
  const program = process.platform === "darwin" ? "open" : "xdg-open";
  const warn = (): void =>
    io.err(`cctl: ${program} failed to start a browser; open the login file in a browser yourself\n`);
  spawn(program, [file], { env: { ...io.env }, stdio: "ignore", detached: true })
    .on("error", warn)
    .on("exit", (status) => status === 0 || warn())
    .unref();
}
