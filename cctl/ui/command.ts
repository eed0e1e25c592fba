import type { CctlCommand } from "../cli/context.ts";

export const uiCommand: CctlCommand = {
  words: ["ui"],
  operands: "[ADDR…]",
  summary: "a page in your browser for these nodes, or for all that are known here",
  flags: [
    { name: "port", value: "PORT", help: "of 127.0.0.1; default any free one" },
    { name: "no-open", help: "start no browser; only write the file that leads to the page" },
  ],
  // Import lazily, so that only this command loads the page and its server.
  run: async (context, args) => (await import("./ui.main.ts")).serveUi(context, args),
};
