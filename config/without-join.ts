/** The document of a controller that joined, as that of one that founds. Pure. */
import { isMap } from "yaml";
import { openText } from "./edited-text.ts";

/** Comments and all other blocks stay as they are. Where it can't be taken out the text stays as it is. */
export function withoutJoin(text: string): string {
  const document = openText(text);
  // In a cloud-config ours is below one key of it.
  const root = document.has("corium") ? document.get("corium", true) : document.contents;
  if (document.errors.length > 0 || !isMap(root) || !root.delete("join")) return text;
  try {
    return document.toString({ lineWidth: 0 });
  } catch {
    // Another block uses a value that is named in it.
    return text;
  }
}
