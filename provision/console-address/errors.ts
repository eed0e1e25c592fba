import { type AppError, appError } from "../../lib/core/app-error.ts";

export const interfaceInDocumentError = (name: string): AppError =>
  appError("conflict", `the node's document configures ${name}`, {
    hint: "change links in the document, or use another interface",
  });
