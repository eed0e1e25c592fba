import type { RenderedFile } from "../lib/core/rendered.ts";

/** A change to a file that is not rendered from the document, but is written and rolled back with those that are. */
export interface FileEdit {
  readonly file: RenderedFile;
  readonly isRemoval?: boolean;
  /** The text before and after, as far as the plan may show it. */
  readonly shown?: { readonly old: string; readonly new: string };
}
