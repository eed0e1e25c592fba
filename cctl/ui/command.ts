import { type CctlCommand, clusterFileFlag } from "../cli/context.ts";

export const uiCommand: CctlCommand = {
  words: ["ui"],
  operands: "[ADDR…]",
  summary: "Open a web UI for the given nodes, or for all known nodes",
  isOpenEnded: true,
  example: "cctl ui --port 8080",
  flags: [
    clusterFileFlag,
    { name: "port", value: "PORT", help: "Listen on this port of 127.0.0.1 (default: any free port)" },
    { name: "no-open", help: "Write the login file without opening a browser" },
  ],
  // Import lazily, so that only this command loads the page and its server.
  run: async (context, args) => (await import("./ui.main.ts")).serveUi(context, args),
};
