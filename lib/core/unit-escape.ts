/**
 * Escapes text like `systemd-escape`: `/` becomes `-`, and everything except ASCII letters, digits, `:`, `_` and `.`
 * becomes `\xNN`.
 */
export function escapeSystemdUnitName(text: string): string {
  let escaped = "";
  const bytes = new TextEncoder().encode(text);
  for (const [at, byte] of bytes.entries()) {
    const char = String.fromCharCode(byte);
    if (char === "/") escaped += "-";
    else if (/[A-Za-z0-9:_]/.test(char) || (char === "." && at > 0)) escaped += char;
    else escaped += `\\x${byte.toString(16).padStart(2, "0")}`;
  }
  return escaped;
}

/**
 * Escapes a path like `systemd-escape --path`. For example, `/srv/my data/` becomes `srv-my\x20data`, and `/` becomes
 * `-`.
 */
export function escapeSystemdPath(path: string): string {
  const parts = path.split("/").filter((part) => part !== "" && part !== ".");
  return parts.length === 0 ? "-" : escapeSystemdUnitName(parts.join("/"));
}
