/**
 * Removes the parts of a URL that may be secret: user, password, query and fragment. A file path is returned unchanged.
 */
export function redactUrl(text: string): string {
  const url = URL.parse(text);
  if (url !== null && url.host !== "") return `${url.protocol}//${url.host}${url.pathname}`;
  return /^(?:\w+:)?\/(?!\/)/.test(text) || !/[@?#]|:\/\//.test(text) ? text : "the given URL";
}
